package engine

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// run runs a transaction under quota, which may be nil.
func (n *backupNode) run(quota Policy, f func(*Tx)) error {
	return n.Engine.do(n.t.Context(), 9, &Transaction{Policy: quota, Run: func(tx *Tx) error {
		f(tx)
		return nil
	}})
}

func putBytes(key string, size int) func(*Tx) {
	return func(tx *Tx) { tx.Put(key, Value{Exists: true, Bytes: make([]byte, size)}) }
}

func TestRedeliverySurvivesLargeAndUnreadableHolds(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("value", "unreadable"))
		n.rest()
		n.Memory().Damage("9/unreadable")
		n.must(n.run(nil, putBytes("9/large", 9<<20)))
		n.must(n.run(nil, func(tx *Tx) {
			tx.Hold("9/small", []byte("job"), 0)
			tx.Hold("9/large", make([]byte, 9<<20), 0)
			tx.Hold("9/unreadable", []byte("job"), 0)
		}))
		time.Sleep(HoldTime + time.Second) // the holds become overdue, on the fake clock
		if got := n.Engine.Stats()[9].Redelivered; got != 2 {
			t.Errorf("got %d redeliveries, want 2", got)
		}
	})
}

// wantRejectedAlone checks that slow fails with a retryable error, and that the request behind it succeeds.
func (n *backupNode) wantRejectedAlone(slow func(*Tx)) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() {
		if err := n.run(nil, slow); !store.IsContended(err) {
			n.t.Errorf("got %v, want %v", err, store.ErrContended)
		}
	})
	synctest.Wait()
	n.must(n.set("x", "other"))
}

func TestALargeReadOnAStaleNodeFailsAlone(t *testing.T) {
	withBackupNode(t, func(_ *testing.T, n *backupNode) {
		n.IsBehind.Store(true)
		page := 0 // each pass finds other pages
		n.wantRejectedAlone(func(tx *Tx) {
			for range 1000 {
				page++
				tx.Get(fmt.Sprint("9/", page))
			}
		})
	})
}

func TestATransactionWithoutMemoryFailsAlone(t *testing.T) {
	withBackupNode(t, func(_ *testing.T, n *backupNode) {
		n.Engine.limits.largeRounds <- struct{}{}
		release := time.AfterFunc(time.Minute, func() { <-n.Engine.limits.largeRounds })
		defer release.Stop()
		n.wantRejectedAlone(putBytes("9/large", largeRound))
	})
}

func TestEntriesThatOutlastADeadlineAreWrittenBackInParts(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		const keys = 3 * maxFlightRecords
		n.RecordTime.Store(int64(replication.RequestTimeout / keys * 2))
		n.must(n.run(nil, func(tx *Tx) {
			for i := range keys {
				putBytes(fmt.Sprint("9/", i), 1)(tx)
			}
		}))
		time.Sleep(time.Minute)
		if left := len(n.Store.LocalHead(9, nil).Entries); left > 0 {
			t.Errorf("%d entries are still in the head", left)
		}
	})
}

// fakeQuota admits removals, and other growth while the unstored growth is below free.
type fakeQuota struct {
	prefix string
	free   int64
}

func (fakeQuota) CheckRead(string) error                    { return nil }
func (fakeQuota) CheckWrite(string) error                   { return nil }
func (fakeQuota) NarrowWrite(prefix string) (string, error) { return prefix, nil }
func (fakeQuota) CountKey(string, bool)                     {}

func (q fakeQuota) Scope() (string, bool) { return q.prefix, true }

func (q fakeQuota) CheckGrowth(_, unstored int64, isRemoval bool) error {
	if unstored >= q.free && !isRemoval {
		return fmt.Errorf("%s is full", q.prefix)
	}
	return nil
}

// disableRedelivery removes the allowance for starting a worker.
func (n *backupNode) disableRedelivery(t *testing.T) {
	n.must(n.Engine.Configure(t.Context(), 9, head.Settings{}))
}

func TestAQuotaCountsOnlyTheUnstoredGrowthOfItsScope(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.disableRedelivery(t)
		n.must(n.set("x", "b1", "b2", "b3"))
		var batch []*Transaction
		for _, key := range []string{"9/a1", "9/c1", "9/a2", "9/a3"} {
			batch = append(batch, &Transaction{Policy: fakeQuota{key[:3], 8192}, Run: func(tx *Tx) error {
				putBytes(key, 1)(tx)
				return nil
			}})
		}
		n.Engine.Execute(t.Context(), 9, batch)
		for i, done := range batch {
			if (done.Err != nil) != (i == 3) {
				t.Errorf("write %d: got %v, want only the last one to fail", i, done.Err)
			}
		}
	})
}

func TestTheAllowanceOfAPopIsLimited(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.disableRedelivery(t)
		want := func(key string, size int, isAdmitted bool) {
			if err := n.run(fakeQuota{prefix: key[:3]}, putBytes(key, size)); (err == nil) != isAdmitted {
				t.Errorf("%s: got %v, want admitted=%t", key, err, isAdmitted)
			}
		}
		n.must(n.run(fakeQuota{prefix: "9/a"}, (*Tx).ShareAllowance))
		want("9/b-other-scope", 1, false)
		want("9/a-first", baseAllowance/2, true)
		want("9/a-too-much", baseAllowance/2, false)
		want("9/a-rest", 1, true)
		time.Sleep(allowanceTime) // the allowance expires, on the fake clock
		want("9/a-too-late", 1, false)
	})
}

func TestARemovalEarnsAnAllowanceForItsOwnTransaction(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.disableRedelivery(t)
		const job = 100 << 10
		n.must(n.run(nil, putBytes("9/queue", job)))
		quota := fakeQuota{prefix: "9/"}
		takeJob := func(size int) func(*Tx) {
			return func(tx *Tx) {
				tx.Get("9/queue")
				tx.NoteRemoval(0)
				putBytes(fmt.Sprint("9/result", size), size)(tx)
			}
		}
		n.must(n.run(quota, takeJob(baseAllowance+job/2)))
		if err := n.run(quota, takeJob(baseAllowance+2*job)); err == nil {
			t.Error("a transaction has added more than its allowance")
		}
		n.must(n.run(quota, takeJob(1)))
		if err := n.run(quota, putBytes("9/plain", 1)); err == nil {
			t.Error("a plain write has used the allowance of another transaction")
		}
	})
}

func TestARolledBackTransactionLeavesNoAllowance(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.disableRedelivery(t)
		quota := fakeQuota{prefix: "9/"}
		popErr := n.run(quota, func(tx *Tx) {
			tx.ShareAllowance()
			tx.Abort(store.ErrContended)
		})
		if err := n.run(quota, putBytes("9/plain", 1)); popErr == nil || err == nil {
			t.Errorf("got %v for the pop and %v for a write after it, want errors", popErr, err)
		}
	})
}

func TestOnlyPopsRefillTheAllowanceForStartingAWorker(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		quota := fakeQuota{prefix: "9/"}
		want := func(key string, isAdmitted bool) {
			time.Sleep(allowanceTime) // allowance above baseAllowance expires, on the fake clock
			if err := n.run(quota, putBytes(key, baseAllowance/2)); (err == nil) != isAdmitted {
				t.Errorf("%s: got %v, want admitted=%t", key, err, isAdmitted)
			}
		}
		want("9/first", true)
		want("9/too-much", false)
		for range 20 {
			n.must(n.run(quota, (*Tx).ShareAllowance))
		}
		want("9/after-pops", true)
		want("9/expired", false)
	})
}

type manyMembers struct{ Decoded }

func (manyMembers) MemberBytes() int64 { return 1 << 30 }

func TestTheCacheCountsDecodedMembers(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.run(nil, func(tx *Tx) {
			tx.Get("9/list").Decoded = manyMembers{}
			tx.ChargeMembers("9/list", 1<<30)
			if got := n.Engine.limits.cached.Load(); got < 1<<30 {
				t.Errorf("got %d cached bytes, want at least 1 GiB", got)
			}
		}))
	})
}

func TestADiscardedPassDoesNotBlockAWaiter(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.IsBehind.Store(true)
		var seen []bool
		waiter := new(Transaction)
		waiter.Run = func(tx *Tx) error {
			tx.Get("9/queue")
			seen = append(seen, waiter.HasBlocked)
			return ErrWouldBlock
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		n.Engine.Await(ctx, 9, waiter, []string{"9/queue"})
		if len(seen) < 2 || seen[1] || !waiter.HasBlocked {
			t.Errorf("got HasBlocked=%v and then %t, want it set only after two passes", seen, waiter.HasBlocked)
		}
	})
}

func TestAFullDiskAdmitsOnlySmallWritesAfterAPop(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.disableRedelivery(t)
		n.IsFull.Store(true)
		quota := fakeQuota{free: 1 << 30}
		early := n.run(quota, putBytes("9/job", 1))
		for range 10 {
			n.must(n.run(quota, (*Tx).ShareAllowance))
		}
		if large := n.run(quota, putBytes("9/job", baseAllowance+1)); early == nil || large == nil {
			t.Errorf("got %v before the pops and %v for a large write, want errors", early, large)
		}
		n.must(n.run(quota, putBytes("9/job", 1)))
	})
}
