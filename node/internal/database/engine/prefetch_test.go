package engine_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/replication"
)

// All sleeps in this file advance the fake clock.

// coldFiles makes the stores of the model read values from slow files, and counts those reads.
type coldFiles struct {
	prefix string
	wait   func() // is called during each read
	// isUncached makes every read of a file slow, and not only the first one.
	isUncached atomic.Bool

	mu                   sync.Mutex // guards the fields below
	cached               map[string]bool
	reads, running, peak int
}

// makeCold makes each node call wait before it first returns a value whose key has the given prefix.
func (w *world) makeCold(prefix string, wait func()) *coldFiles {
	f := &coldFiles{prefix: prefix, wait: wait, cached: make(map[string]bool)}
	w.coldFiles.Store(f)
	return f
}

func (f *coldFiles) counts() (reads, peak int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reads, f.peak
}

// coldFile returns the identity of the file that v must read for key, or "".
func (v volume) coldFile(key string) string {
	f := v.p.w.coldFiles.Load()
	if f == nil || !strings.HasPrefix(key, f.prefix) {
		return ""
	}
	meta, err := v.Lookup(key)
	file := fmt.Sprint(v.p.id, key, meta.Version)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil || meta.Deleted || f.cached[file] {
		return ""
	}
	return file
}

func (v volume) Cached(key string) (replication.Record, bool, error) {
	if v.coldFile(key) != "" {
		return replication.Record{}, false, nil
	}
	return v.Memory.Cached(key)
}

func (v volume) Get(key string) (replication.Record, error) {
	if file := v.coldFile(key); file != "" {
		v.p.w.count("cold reads")
		f := v.p.w.coldFiles.Load()
		f.mu.Lock()
		f.reads++
		f.running++
		f.peak = max(f.peak, f.running)
		f.mu.Unlock()
		f.wait()
		f.mu.Lock()
		f.running--
		f.cached[file] = !f.isUncached.Load()
		f.mu.Unlock()
	}
	return v.Memory.Get(key)
}

var noKeys engine.KeyList

func runColdTransactions(w *world) {
	w.makeCold("9/", func() { time.Sleep(w.upTo(40 * time.Millisecond)) })
	runTransactions(w)
}

const coldPrefix = "9/cold"

// storeCold stores values that no head and no lane has. Each is its own key, and expires after ttl unless that is 0.
func (w *world) storeCold(count int, ttl time.Duration) (keys []string) {
	for i := range count {
		keys = append(keys, fmt.Sprint(coldPrefix, i))
	}
	must(0, w.doOn(w.all()[2], false, func(_ *process, tx *engine.Tx) error {
		for _, key := range keys {
			v := text(key)
			if ttl > 0 {
				v.Ends = time.Now().Add(ttl).UnixMilli()
			}
			tx.Put(key, v)
		}
		return nil
	}))
	time.Sleep(3 * time.Second)
	must(w.increment(w.all()[0], "9/other", 0))
	return keys
}

// wantProgress checks that the clients of the given nodes can write while reads are blocked. A lane that waited for a
// file would continue only after its timeout.
func wantProgress(t *testing.T, w *world, nodes ...*process) {
	t.Helper()
	timeout := time.AfterFunc(replication.DefaultSilence*2/3, func() {})
	for _, p := range nodes {
		must(w.increment(p, "9/hot", 0))
	}
	if !timeout.Stop() {
		t.Error("the clients of a cached key have waited for a blocked read")
	}
}

func TestABlockedReadDelaysOnlyItsTransaction(t *testing.T) {
	for _, isForwarded := range []bool{false, true} {
		for _, writesFirst := range []bool{false, true} {
			t.Run(fmt.Sprintf("forwarded %t, writes first %t", isForwarded, writesFirst), func(t *testing.T) {
				withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
					key := w.storeCold(1, 0)[0]
					owner, sender := w.startForwarding()
					client := owner
					if isForwarded {
						client = sender
					}
					release := make(chan struct{})
					files := w.makeCold(coldPrefix, func() { <-release })
					clients.Go(func() {
						must(w.doPortable(client, false, func(tx *engine.Tx) []string {
							if writesFirst {
								appendText("a")(tx)
							}
							appendText(string(tx.Get(key).Bytes))(tx)
							return nil
						}))
					})
					time.Sleep(50 * time.Millisecond)
					wantProgress(t, w, owner, sender)
					close(release)
					clients.Wait()
					if reads, _ := files.counts(); reads != 1 {
						t.Errorf("got %d reads, want 1", reads)
					}
					wantLog(t, owner, map[bool]string{true: "a"}[writesFirst]+key)
				})
			})
		}
	}
}

func TestKnownKeysAreLoadedConcurrently(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		all := w.storeCold(80, 0)
		files := w.makeCold(coldPrefix, func() { time.Sleep(20 * time.Millisecond) })
		// The first transaction has a miss, so the second one loads its keys beforehand.
		for i, wantRuns := range []int{2, 1} {
			keys := all[40*i:][:40]
			runs := 0
			read := &engine.Transaction{Keys: engine.KeyList(keys), Run: func(tx *engine.Tx) error {
				runs++
				for _, key := range keys {
					if got := string(tx.Get(key).Bytes); got != key {
						t.Errorf("got %q for %s", got, key)
					}
				}
				return nil
			}}
			wantError(t, w.execute(w.all()[0], read), nil)
			if runs != wantRuns {
				t.Errorf("transaction %d ran %d times, want %d", i, runs, wantRuns)
			}
		}
		if reads, peak := files.counts(); reads != len(all) || peak < 4 {
			t.Errorf("got %d reads, %d at a time, want %d, at least 4 at a time", reads, peak, len(all))
		}
	})
}

func TestALargeTransactionIsNotRepeatedForEachFile(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		keys := w.storeCold(12, 0)
		for _, key := range keys {
			must(0, w.doOn(w.all()[2], false, func(_ *process, tx *engine.Tx) error {
				tx.Put(key, text(strings.Repeat("v", 1_000_000)))
				return nil
			}))
		}
		time.Sleep(3 * time.Second)
		w.makeCold(coldPrefix, func() { time.Sleep(20 * time.Millisecond) })
		runs := 0
		read := &engine.Transaction{Keys: noKeys, Run: func(tx *engine.Tx) error {
			runs++
			for _, key := range keys {
				tx.Get(key)
			}
			return nil
		}}
		wantError(t, w.execute(w.all()[0], read), nil)
		if runs > 7 {
			t.Errorf("the transaction ran %d times, want it to be repeated only for its first 4 MiB", runs)
		}
	})
}

func TestAPipelineKeepsItsOrderAcrossMisses(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		keys := w.storeCold(100, 0)
		w.makeCold(coldPrefix, func() { time.Sleep(100 * time.Millisecond) }) // longer than a deadline in total
		var pipeline []*engine.Transaction
		for _, key := range keys {
			pipeline = append(pipeline, &engine.Transaction{Keys: noKeys, Run: func(tx *engine.Tx) error {
				appendText(string(tx.Get(key).Bytes))(tx)
				return nil
			}})
		}
		w.all()[0].databases.Engine.Execute(context.Background(), database, pipeline)
		wantLog(t, w.all()[1], strings.Join(keys, ""))
	})
}

func TestAForwardedTransactionMayReadForLongerThanItsDeadline(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		keys := w.storeCold(100, 0)
		_, sender := w.startForwarding()
		w.makeCold(coldPrefix, func() { time.Sleep(100 * time.Millisecond) })
		_, err := w.doPortable(sender, false, func(tx *engine.Tx) []string {
			for _, key := range keys {
				appendText(string(tx.Get(key).Bytes))(tx)
			}
			return nil
		})
		wantError(t, err, nil)
		wantLog(t, sender, strings.Join(keys, ""))
	})
}

func TestExpiryDoesNotReadInTheLane(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		w.storeCold(50, 10*time.Second)
		release := make(chan struct{})
		files := w.makeCold(coldPrefix, func() { <-release })
		for reads := 0; reads == 0; reads, _ = files.counts() {
			time.Sleep(10 * time.Millisecond)
		}
		wantProgress(t, w, w.all()...)
		close(release)
		w.awaitRecords(2)
		if len(w.violations) > 0 {
			t.Error(w.violations)
		}
	})
}

func TestTheSweepAfterAFlushReadsNoValues(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		w.storeCold(50, 0)
		files := w.makeCold(coldPrefix, func() {})
		wantError(t, new(sender).send(w.all()[0], (*engine.Tx).Flush), nil)
		w.awaitRecords(0)
		if reads, _ := files.counts(); reads > 0 || len(w.violations) > 0 {
			t.Errorf("got %d reads and the violations %v, want none", reads, w.violations)
		}
	})
}

func TestTheSweepReadsValuesForABackupOutsideTheLane(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		keys := w.storeCold(400, 0)
		p := w.all()[0]
		backup := must(p.BackupLocal())
		defer backup.Close()
		w.makeCold(coldPrefix, func() { time.Sleep(80 * time.Millisecond) })
		wantError(t, new(sender).send(p, (*engine.Tx).Flush), nil)
		for range 300 {
			wantProgress(t, w, p)
			time.Sleep(20 * time.Millisecond)
		}
		w.awaitRecords(1) // although nobody reads the backup
		for _, key := range keys {
			if got := must(backup.Get(key)); string(got.Value) != key {
				t.Fatalf("the backup has %q for %s", got.Value, key)
			}
		}
	})
}

// YieldToWarmUp lets the model stand for a store whose warm-up has priority.
func (v volume) YieldToWarmUp() (done func()) {
	v.p.w.count("yielding reads")
	return func() { v.p.w.count("finished yielding reads") }
}

func TestOnlyTransactionsWithoutWritesYieldToTheWarmUp(t *testing.T) {
	for _, isReadOnly := range []bool{false, true} {
		counts := make(map[string]int)
		found, _ := simulate(t, 0, func(w *world) {
			w.create()
			keys := w.storeCold(2, 0)
			w.makeCold(coldPrefix, func() { time.Sleep(50 * time.Millisecond) })
			for _, key := range keys { // the lane is cold for the second key, which is therefore loaded in advance
				must(0, w.execute(w.all()[0], &engine.Transaction{
					ReadOnly: isReadOnly, Keys: engine.KeyList{key},
					Run: func(tx *engine.Tx) error {
						tx.Get(key)
						return nil
					},
				}))
			}
		}, "", counts)
		want := 0
		if isReadOnly {
			want = 2
		}
		if len(found) > 0 || counts["yielding reads"] != want || counts["finished yielding reads"] != want {
			t.Errorf("read-only %t: got %v and %v, want %d yielding reads", isReadOnly, found, counts, want)
		}
	}
}
