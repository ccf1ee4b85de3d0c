package engine_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// sender implements engine.Sender and replication.Client.
type sender struct {
	name           string
	hasReleased    atomic.Bool // its admission, during the last send
	hasDisappeared atomic.Bool // during an interruption of its node
	hasLeft        atomic.Bool
}

var errDisappeared = errors.New("the client has disconnected")

func (s *sender) IsBackedUp() bool { return false }
func (s *sender) Name() string     { return s.name }

func (s *sender) HasHungUp() bool { return s.hasLeft.Load() }

func (s *sender) CheckAbandoned(time.Time) error {
	if s.hasDisappeared.Load() {
		return errDisappeared
	}
	return nil
}

// send runs a pipeline as a Redis client does, and returns the error of its last transaction.
func (s *sender) send(p *process, runs ...func(*engine.Tx)) error {
	var all []*engine.Transaction
	for _, run := range runs {
		all = append(all, &engine.Transaction{Sender: s, Run: func(tx *engine.Tx) error {
			run(tx)
			return nil
		}})
	}
	ctx := engine.NewAdmission(must(replication.StartRequest(context.Background(), s)))
	p.databases.Engine.Execute(ctx, database, all)
	s.hasReleased.Store(ctx.Share.Used() == 0)
	return all[len(all)-1].Err
}

// large returns a transaction that succeeds only in an exclusive run, which takes the given time on the fake clock.
func large(p *process, lasts time.Duration, run func(*engine.Tx)) func(*engine.Tx) {
	return func(tx *engine.Tx) {
		run(tx)
		if !tx.IsExclusive() {
			tx.ExceedLimit()
		}
		_ = sleep.For(p.life, lasts) // a crash ends it
	}
}

func appendText(s string) func(*engine.Tx) {
	return func(tx *engine.Tx) { tx.Put(logKey, text(string(tx.Get(logKey).Bytes)+s)) }
}

// enlarge gives some transactions of the model an exclusive run, during which their node may pause.
func (w *world) enlarge(p *process, t *engine.Transaction) {
	if !w.hasExclusiveRuns || w.draw(5) > 0 {
		return
	}
	run := t.Run
	t.Sender = &sender{name: fmt.Sprint(w.serial.Add(1))}
	t.Run = func(tx *engine.Tx) error {
		err := run(tx)
		if !tx.IsExclusive() {
			tx.ExceedLimit()
		}
		w.count("exclusive runs")
		p.pause()
		return err
	}
}

func runExclusiveTransactions(w *world) {
	w.hasExclusiveRuns = true
	runTransactions(w)
}

// withCluster runs a test on three nodes without faults. All sleeps advance a fake clock, and take no real time.
// The goroutines of the test must be started through clients.
func withCluster(t *testing.T, test func(t *testing.T, w *world, clients *sync.WaitGroup)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(1, "", make(map[string]int))
		defer w.close()
		var clients sync.WaitGroup
		defer clients.Wait()
		w.create()
		test(t, w, &clients)
	})
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("got the error %v, want %v", got, want)
	}
}

func wantLog(t *testing.T, p *process, want string) {
	t.Helper()
	var got string
	wantError(t, new(sender).send(p, func(tx *engine.Tx) { got = string(tx.Get(logKey).Bytes) }), nil)
	if got != want {
		t.Errorf("got the writes %q, want %q", got, want)
	}
}

func TestClientsOfAllNodesWaitForAnExclusiveRun(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
		holder := w.all()[0]
		clients.Go(func() { wantError(t, new(sender).send(holder, large(holder, 20*time.Second, appendText("L"))), nil) })
		time.Sleep(time.Second)
		for _, p := range w.all() {
			clients.Go(func() {
				s := new(sender)
				wantError(t, s.send(p, appendText("s")), nil)
				if !s.hasReleased.Load() {
					t.Errorf("the client of %s has kept its admission while it waited", p)
				}
			})
			clients.Go(func() { // a client that expects a response within its deadline
				began := time.Now()
				err := p.databases.Engine.Do(t.Context(), database, func(*engine.Tx) error { return nil })
				if !store.IsContended(err) || time.Since(began) > replication.RequestTimeout {
					t.Errorf("got %v after %v", err, time.Since(began))
				}
			})
		}
		clients.Wait()
		wantLog(t, w.all()[1], "Lsss")
	})
}

func TestWaitersAreServedAfterAnExclusiveRun(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
		holder := w.all()[0]
		await := func() {
			for _, p := range w.all() {
				clients.Go(func() {
					waiter := &engine.Transaction{ReadOnly: true, Run: func(tx *engine.Tx) error {
						if !tx.Get(logKey).Exists {
							return engine.ErrWouldBlock
						}
						return nil
					}}
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					p.databases.Engine.Await(ctx, database, waiter, []string{logKey})
					wantError(t, waiter.Err, nil)
				})
			}
		}
		await()
		time.Sleep(time.Second)
		clients.Go(func() { wantError(t, new(sender).send(holder, large(holder, 20*time.Second, appendText("L"))), nil) })
		time.Sleep(time.Second)
		await()
	})
}

func TestAReservationEndsSoonAfterItsNodeCrashes(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
			holder := w.all()[0]
			other := w.all()[1]
			clients.Go(func() { _ = new(sender).send(holder, large(holder, time.Hour, appendText("L"))) })
			time.Sleep(time.Second)
			holder.crash()
			if restarts {
				w.start(holder.machine, roster.Roster{})
			}
			began := time.Now()
			wantError(t, new(sender).send(other, appendText("s")), nil)
			if waited := time.Since(began); waited > 10*time.Second {
				t.Errorf("the client has waited for %v", waited)
			}
			wantLog(t, other, "s")
		})
	}
}

func TestAnExclusiveRunThatHasLostItsReservationHasNoEffect(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
		holder := w.all()[0]
		clients.Go(func() {
			if err := new(sender).send(holder, large(holder, 2*time.Minute, appendText("L"))); !store.IsContended(err) {
				t.Errorf("got %v, want a retryable error", err)
			}
		})
		time.Sleep(time.Second)
		wantError(t, new(sender).send(w.all()[1], appendText("s")), nil)
		clients.Wait()
		wantLog(t, holder, "s")
	})
}

func TestAnExclusiveRunBeyondTheDeadlineNeedsItsClientAfterAnInterruption(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		p := w.all()[0]
		for lasts, want := range map[time.Duration]error{3 * time.Second: nil, 7 * time.Second: errDisappeared} {
			s := new(sender)
			time.AfterFunc(time.Second, func() { s.hasDisappeared.Store(true) })
			wantError(t, s.send(p, large(p, lasts, appendText(lasts.String()))), want)
		}
		wantLog(t, w.all()[1], "3s")
	})
}

func TestATransactionBeyondAllLimitsDoesNotKeepTheDatabaseReserved(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		p := w.all()[0]
		runs := 0
		tooLarge := large(p, 0, func(tx *engine.Tx) {
			if tx.IsExclusive() {
				runs++
				tx.ExceedLimit()
			}
		})
		send := func(name string, wantRuns int) {
			t.Helper()
			wantError(t, (&sender{name: name}).send(p, tooLarge), errkind.ErrTransactionSize)
			if runs != wantRuns {
				t.Errorf("got %d exclusive runs, want %d", runs, wantRuns)
			}
		}
		send("a", 1)
		send("a", 1)
		send("b", 2)
		time.Sleep(time.Minute)
		send("a", 3)
	})
}

func TestASlowTransactionGetsAnExclusiveRun(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, _ *sync.WaitGroup) {
		err := new(sender).send(w.all()[0], func(tx *engine.Tx) {
			for i := range 4000 {
				tx.Get(fmt.Sprint(dataPrefix, i))
				if i%100 == 0 {
					time.Sleep(200 * time.Millisecond) // eight seconds in all, on the fake clock
				}
			}
			appendText("L")(tx)
		})
		wantError(t, err, nil)
		wantLog(t, w.all()[1], "L")
	})
}

func TestAPopThatIsAcknowledgedDuringAnExclusiveRunIsNotRedelivered(t *testing.T) {
	withCluster(t, func(t *testing.T, w *world, clients *sync.WaitGroup) {
		holder := w.all()[0]
		other := w.all()[1]
		var held head.HoldID
		wantError(t, new(sender).send(other, func(tx *engine.Tx) { held = tx.Hold(logKey, []byte("job"), 0) }), nil)
		clients.Go(func() { wantError(t, new(sender).send(holder, large(holder, 20*time.Second, appendText("L"))), nil) })
		time.Sleep(time.Second)
		other.databases.Engine.Release(database, held)
		time.Sleep(time.Minute)
		wantLog(t, other, "L")
	})
}
