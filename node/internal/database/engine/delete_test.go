package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

// All sleeps in this file advance the fake clock.

// storeLarge is storeCold for values of 1 MB. A round of the model may read 16 MiB.
func (w *world) storeLarge(count int) []string {
	keys := w.storeCold(count, 0)
	for _, key := range keys {
		must(0, w.setOn(w.all()[2], key, strings.Repeat("v", 1_000_000)))
	}
	time.Sleep(3 * time.Second)
	must(w.increment(w.all()[0], "9/other", 0))
	return keys
}

// deleteNamed runs DEL as a Redis client does, and checks how many of the keys existed.
func (w *world) deleteNamed(t *testing.T, p *process, keys []string, want int) {
	t.Helper()
	del := &portable{request: fmt.Sprint(w.serial.Add(1)), keys: keys}
	del.run = func(tx *engine.Tx) []string {
		return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !tx.Delete(key) })
	}
	w.portables.Store(del.request, del)
	run := func(tx *engine.Tx) error {
		del.results = del.run(tx)
		return nil
	}
	err := w.execute(p, &engine.Transaction{Keys: del.keys, Sender: new(sender), Portable: del, Run: run})
	if err != nil || len(del.results) != want {
		t.Errorf("deleted %d keys with the error %v, want %d", len(del.results), err, want)
	}
}

func TestDeletingManyColdKeysDoesNotStallTheDatabase(t *testing.T) {
	for name, store := range map[string]func(*world) []string{
		"small values": func(w *world) []string { return w.storeCold(1000, 0) },
		"large values": func(w *world) []string { return w.storeLarge(40) },
		"after cached values": func(w *world) (keys []string) {
			for i := range 5 {
				keys = append(keys, fmt.Sprint("9/cached", i))
				must(0, w.setOn(w.all()[2], keys[i], strings.Repeat("v", 1_000_000)))
			}
			return append(keys, w.storeCold(1000, 0)...)
		},
	} {
		for through, role := range []string{"the owner", "another node"} {
			t.Run(name+" through "+role, func(t *testing.T) {
				withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
					keys := store(w)
					owner, other := w.startForwarding()
					// As with too little memory, a file does not stay cached.
					w.makeCold(coldPrefix, func() { time.Sleep(30 * time.Millisecond) }).isUncached.Store(true)
					var isDone atomic.Bool
					clients.Go(func() {
						defer isDone.Store(true)
						w.deleteNamed(t, []*process{owner, other}[through], keys, len(keys))
					})
					for !isDone.Load() {
						wantProgress(t, w, owner, other)
						time.Sleep(100 * time.Millisecond)
					}
					w.deleteNamed(t, owner, keys, 0)
				})
			})
		}
	}
}

func TestAPreloadedDeleteSeesConcurrentWrites(t *testing.T) {
	for _, isMissed := range []bool{false, true} {
		t.Run(fmt.Sprintf("its node misses them: %t", isMissed), func(t *testing.T) {
			withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
				keys := w.storeCold(1000, 0)
				p, other := w.all()[0], w.all()[1]
				w.makeCold(coldPrefix, func() { time.Sleep(100 * time.Millisecond) })
				clients.Go(func() { w.deleteNamed(t, p, keys, len(keys)-1) })
				time.Sleep(3 * time.Second) // the first keys have been loaded
				if isMissed {
					p.rejectWrites(keys[0])
				}
				w.deleteNamed(t, other, keys[:1], 1)
				must(0, w.setOn(other, keys[1], "new"))
				time.Sleep(3 * time.Second)
				must(w.increment(other, "9/other", 0)) // trims their entries
				clients.Wait()
				w.deleteNamed(t, other, keys, 0)
			})
		})
	}
}

func TestDeletedValuesCountOnlyAfterSlowReads(t *testing.T) {
	for _, test := range []struct {
		name    string
		latency time.Duration
		isRead  bool
		want    error
	}{
		{"fast disk", 0, false, nil},
		{"slow disk", 100 * time.Millisecond, false, errkind.ErrTransactionSize},
		{"read first", 0, true, errkind.ErrTransactionSize},
	} {
		t.Run(test.name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
				keys := w.storeLarge(30)
				files := w.makeCold(coldPrefix, func() { time.Sleep(test.latency) })
				script := &engine.Transaction{Keys: noKeys, Run: func(tx *engine.Tx) error {
					for _, key := range keys {
						if test.isRead {
							tx.Get(key)
						}
						tx.Delete(key)
					}
					if kept := tx.KeptBytes(); kept > 0 {
						t.Errorf("the round keeps %d bytes of deleted values", kept)
					}
					return nil
				}}
				wantError(t, w.execute(w.all()[0], script), test.want)
				if test.want == nil {
					return
				}
				if reads, _ := files.counts(); reads > 18 {
					t.Errorf("got %d reads, want only those for the first 16 MiB", reads)
				}
				if value := must(w.getOn(w.all()[0], keys[0], false)); len(value) != 1_000_000 {
					t.Errorf("the rollback has left a value of %d bytes", len(value))
				}
			})
		})
	}
}
