package engine_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// The sleeps in this file advance the fake clock, to order the clients and to let deadlines pass.

// leavingAfter returns a client that disconnects after the given time on the fake clock.
func leavingAfter(timeout time.Duration) *sender {
	s := new(sender)
	time.AfterFunc(timeout, func() { s.hasLeft.Store(true) })
	return s
}

func TestWaitingDoesNotRenewTheDeadlineOfAClientThatHasLeft(t *testing.T) {
	for name, c := range map[string]struct {
		run, timeout time.Duration
		isLarge      bool
		want         string
	}{
		"within the deadline":         {2 * time.Second, 0, false, "Lsss"},
		"beyond the deadline":         {12 * time.Second, time.Second, false, "L"},
		"leaving just before the end": {12 * time.Second, 10 * time.Second, false, "L"},
		"large, within the deadline":  {2 * time.Second, 0, true, "Lsss"},
		"large, beyond the deadline":  {12 * time.Second, time.Second, true, "L"},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
				holder := w.all()[0]
				clients.Go(func() { wantError(t, new(sender).send(holder, large(holder, c.run, appendText("L"))), nil) })
				time.Sleep(time.Second)
				for _, p := range w.all() {
					write := appendText("s")
					if c.isLarge {
						write = large(p, 0, write)
					}
					clients.Go(func() { _ = leavingAfter(c.timeout).send(p, write) }) // the log shows the outcome
				}
				clients.Wait()
				wantLog(t, holder, c.want)
			})
		})
	}
}

func TestOnlyTheTransactionWithTheReservationOutlastsItsClient(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
		p := w.all()[0]
		for range 3 {
			clients.Go(func() {
				err := leavingAfter(time.Second).send(p, large(p, 12*time.Second, appendText("L")), appendText("s"))
				if !store.IsContended(err) {
					t.Errorf("got %v for the write behind the large transaction, want a retryable error", err)
				}
			})
		}
		clients.Wait()
		wantLog(t, p, "L")
	})
}

func TestAPipelineThatMakesProgressOutlastsItsClient(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		slow := func(tx *engine.Tx) {
			time.Sleep(200 * time.Millisecond)
			appendText("s")(tx)
		}
		wantError(t, leavingAfter(0).send(w.all()[0], slices.Repeat([]func(*engine.Tx){slow}, 60)...), nil)
		wantLog(t, w.all()[1], strings.Repeat("s", 60))
	})
}

func TestWaitingRequestsRunInOrderBetweenTwoExclusiveRuns(t *testing.T) {
	for node := range 2 {
		withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
			holder := w.all()[0]
			for range 3 {
				clients.Go(func() { wantError(t, new(sender).send(holder, large(holder, 5*time.Second, appendText("L"))), nil) })
			}
			for _, name := range "abcde" {
				time.Sleep(513 * time.Millisecond)
				clients.Go(func() { wantError(t, new(sender).send(w.all()[node], appendText(string(name))), nil) })
			}
			clients.Wait()
			wantLog(t, holder, "LabcdeLL")
		})
	}
}

func TestNodesTakeTurnsWithExclusiveRuns(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
		for i, p := range w.all()[:2] {
			for range 3 {
				clients.Go(func() { wantError(t, new(sender).send(p, large(p, 2*time.Second, appendText(fmt.Sprint(i)))), nil) })
			}
			time.Sleep(time.Second)
		}
		clients.Wait()
		wantLog(t, w.all()[2], "010101")
	})
}

func TestASlowTransactionWithFewCallsGetsAnExclusiveRun(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		for _, size := range []int{1 << 10, 64 << 10} {
			isExclusive := false
			wantError(t, new(sender).send(w.all()[0], func(tx *engine.Tx) {
				tx.Put(logKey, text(strings.Repeat("v", size)))
				time.Sleep(500 * time.Millisecond)
				isExclusive = tx.IsExclusive()
			}), nil)
			if isExclusive != (size == 64<<10) {
				t.Errorf("with %d bytes, the run was exclusive: %t", size, isExclusive)
			}
		}
	})
}

func TestABlockingCommandWaitsForAnExclusiveRunUntilItIsCancelled(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
		holder := w.all()[0]
		clients.Go(func() { wantError(t, new(sender).send(holder, large(holder, 20*time.Second, appendText("L"))), nil) })
		time.Sleep(time.Second)
		for _, p := range w.all() {
			for timeout, want := range map[time.Duration]error{10 * time.Second: context.Canceled, time.Minute: nil} {
				clients.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					try := &engine.Transaction{IsBlocking: true, Run: func(*engine.Tx) error { return nil }}
					p.databases.Engine.Execute(ctx, database, []*engine.Transaction{try})
					wantError(t, try.Err, want)
				})
			}
		}
	})
}

// runLeavingClients checks that an abandoned write never replaces a value that was written after its deadline.
func runLeavingClients(w *world) {
	w.create()
	occupy := func() {
		p := w.pick()
		_ = new(sender).send(p, large(p, w.upTo(20*time.Second), appendText("L"))) // only its delay matters
	}
	w.underFaults(occupy, w.abandonWrite, w.abandonWrite, w.abandonWrite, w.abandonWrite)
}

func (w *world) abandonWrite() {
	key := fmt.Sprint(dataPrefix, w.serial.Add(1))
	p := w.pick()
	write := func(tx *engine.Tx) { tx.Put(key, text("abandoned")) }
	if w.draw(4) == 0 {
		write = large(p, w.upTo(10*time.Second), write)
	}
	s := new(sender)
	var abandoned sync.WaitGroup
	abandoned.Go(func() { _ = s.send(p, write) }) // the client does not see the outcome
	time.Sleep(w.upTo(2 * time.Second))
	s.hasLeft.Store(w.bug != renewedWhileWaiting)
	time.Sleep(replication.RequestTimeout)
	err := new(sender).send(w.pick(), func(tx *engine.Tx) { tx.Put(key, text("newer")) })
	abandoned.Wait()
	var got string
	if err != nil || new(sender).send(w.pick(), func(tx *engine.Tx) { got = string(tx.Get(key).Bytes) }) != nil {
		return
	}
	if s.hasReleased.Load() {
		w.count("abandoned waits")
	}
	if got != "newer" {
		w.report(lateWrite, "%s is %q after a newer write", key, got)
	}
}
