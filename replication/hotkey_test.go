package replication_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

var readLevels = []replication.Level{replication.LevelDefault, replication.LevelQuorum, 2, 3, replication.LevelAll}

// countPrepares returns how many calls with prepare messages the nodes have made.
func (cl cluster) countPrepares() (calls int) {
	for _, n := range cl {
		calls += n.countCalls("fence")
	}
	return calls
}

// An interrupted update has left its record on one member, and higher promises on the others.
func TestBlockedReadsRewriteAKeyOnce(t *testing.T) {
	for _, level := range readLevels {
		for _, readers := range []int{1, 20, 500} {
			runInCluster(t, fmt.Sprint(level, " ", readers), "abc", setup{}, func(t *testing.T, cl cluster) {
				a := cl["a"]
				cl.put(t, "a", record("k", "new", at(-1)))
				cl.put(t, "b", record("k", "old", at(-2)))
				cl.promise(t, "bc")
				cl.spoil("bc", takes(soon))
				var receipts list[replication.Receipt]
				var reads sync.WaitGroup
				for range readers {
					reads.Go(func() {
						got, receipt, err := a.Get(t.Context(), "k", level)
						if err != nil || string(got.Value) != "new" || got.Version != receipt.Version {
							t.Errorf("got %+v with the receipt %+v and the error %v", got, receipt, err)
						}
						receipts.add(receipt)
					})
				}
				reads.Wait()
				final := clientRequests["get"].mustRun(t, a, level)
				for _, receipt := range receipts.all() {
					if receipt.Version != final.Version || (level == 3 || level == replication.LevelAll) && receipt.Acks != 3 {
						t.Fatalf("a read had the receipt %+v, and the last one %+v", receipt, final)
					}
				}
				if got := a.countCalls("fence"); got > 30 {
					t.Errorf("the reads sent %d prepare and release messages", got)
				}
			})
		}
	}
}

func TestReadOfAllMembersRepairsAMemberThatHasMadeAPromise(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "ab", record("k", "new", at(-1)))
		cl.promise(t, "c")
		wantReceipt(t, clientRequests["get"].mustRun(t, cl["a"], replication.LevelAll), "3/3")
		cl.wantHeld(t, "k", "new", "abc")
	})
}

// The second read is blocked while the proposal of the first awaits its last replies.
func TestBlockedReadSeesAWriteThatCompletedBeforeItStarted(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.put(t, "ab", record("k", "old", at(-1)))
		cl.promise(t, "c")
		stored := make(chan struct{}, 2)
		var isDelayed atomic.Bool
		isDelayed.Store(true)
		a.peers.lost = func(ctx context.Context, what, _ string) error {
			if what != "write" || a.countCalls("fence") == 0 || !isDelayed.Load() {
				return nil
			}
			select {
			case stored <- struct{}{}:
			default:
			}
			return takes(500 * time.Millisecond)(ctx)
		}
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() { clientRequests["get"].mustRun(t, a, replication.LevelAll) })
		<-stored
		<-stored
		isDelayed.Store(false)

		cl.put(t, "ab", record("k", "new", at(70)))
		if _, err := cl["c"].store.Promise("k", at(80)); err != nil {
			t.Fatal(err)
		}
		if got, _, err := a.Get(t.Context(), "k", replication.LevelAll); err != nil || string(got.Value) != "new" {
			t.Errorf("got %q and the error %v, want the value that a majority had before the read", got.Value, err)
		}
	})
}

func TestKeySettlesUnderBusyReaders(t *testing.T) {
	jittery := func(ctx context.Context) error { return takes(5*soon + rand.N(5*soon))(ctx) }
	for _, level := range readLevels {
		runInCluster(t, level.String(), "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.spoil("abc", jittery)
			var acknowledged atomic.Int64
			acknowledged.Store(int64(cl.increment(t, "a")))
			var isDone atomic.Bool
			var readers sync.WaitGroup
			defer readers.Wait()
			defer isDone.Store(true)
			for _, n := range cl {
				for range 50 {
					readers.Go(func() {
						for !isDone.Load() {
							least := acknowledged.Load()
							got, _, err := n.Get(t.Context(), "k", level)
							if count, _ := strconv.ParseInt(string(got.Value), 10, 64); err != nil || count < least {
								t.Errorf("got %q and the error %v, want at least %d", got.Value, err, least)
								return
							}
						}
					})
				}
			}
			for i := range 12 {
				acknowledged.Store(int64(cl.increment(t, string("abc"[i%3]))))
			}
			time.Sleep(time.Second / 2) // the time that the key has to settle
			settled := clientRequests["get"].mustRun(t, cl["a"], level).Version
			before := cl.countPrepares()
			time.Sleep(100 * time.Millisecond) // about 1,000 reads
			if got := cl.countPrepares() - before; got > 0 {
				t.Errorf("the readers still sent %d prepare messages", got)
			}
			isSettled := func(current replication.Meta) bool { return current.Version == settled }
			if _, err := cl["a"].PutIf(t.Context(), "k", []byte("100"), "", replication.LevelDefault, isSettled); err != nil {
				t.Errorf("the only writer's compare-and-swap failed: %v", err)
			}
		})
	}
}
