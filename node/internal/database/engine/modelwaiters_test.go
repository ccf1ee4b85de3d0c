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
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// portablePop is a portable that blocks unless it has a result.
type portablePop struct {
	*portable
	w *world
}

func (t portablePop) SetResult(result []byte) error {
	if _ = t.portable.SetResult(result); len(t.results) == 0 {
		return engine.ErrWouldBlock
	}
	t.w.count("forwarded pops")
	return nil
}

// awaitJob pops a job with a waiter that p may forward. If isHeld is set, the caller must release the hold.
func (w *world) awaitJob(ctx context.Context, p *process, isHeld bool) (job string, held head.HoldID, _ error) {
	pop := &portable{request: fmt.Sprint(w.serial.Add(1)), isVital: !isHeld}
	pop.run = func(tx *engine.Tx) []string {
		defer w.bug.afterRun(tx)
		job, rest, _ := strings.Cut(string(tx.Get(queueKey).Bytes), " ")
		if job == "" {
			return nil
		}
		tx.Put(queueKey, engine.Value{Exists: rest != "", Bytes: []byte(rest)})
		if !isHeld {
			return []string{job, "0"}
		}
		return []string{job, fmt.Sprint(tx.Hold(queueKey, []byte(job), 0))}
	}
	w.portables.Store(pop.request, pop)
	t := &engine.Transaction{Portable: portablePop{pop, w}, Run: func(tx *engine.Tx) error {
		if pop.results = pop.run(tx); pop.results == nil {
			return engine.ErrWouldBlock
		}
		return nil
	}}
	if p.databases.Engine.Await(ctx, database, t, []string{queueKey}); t.Err != nil {
		return "", 0, t.Err
	}
	must(fmt.Sscan(pop.results[1], &held))
	return pop.results[0], held, nil
}

func (w *world) pushJobs(p *process, jobs string) error {
	_, err := w.doPortable(p, false, func(tx *engine.Tx) []string {
		must(0, push(tx, queueKey, []byte(jobs), 0))
		return nil
	})
	return err
}

// keepBusy runs a writer on p until stop is called. It returns once p is the owner and other nodes know that.
func (w *world) keepBusy(p *process) (stop func()) {
	var isStopped atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() { w.compete(isStopped.Load, p) })
	time.Sleep(3 * time.Second) // for the appointment
	return func() {
		isStopped.Store(true)
		writer.Wait()
	}
}

// withBusyOwner runs a scenario in which the sender must not commit.
func withBusyOwner(t *testing.T, scenario func(w *world, owner, sender *process)) {
	t.Helper()
	check(t, func(w *world) {
		w.create()
		owner, sender := w.all()[0], w.all()[1]
		defer w.keepBusy(owner)()
		before := sender.databases.Engine.Stats()[database].Commits
		scenario(w, owner, sender)
		if after := sender.databases.Engine.Stats()[database].Commits; after != before {
			w.report(stuck, "the sender has competed with %d commits", after-before)
		}
	})
}

// runForwardedPops checks that waiters get each job once, while batches are late or repeated and waits time out.
func runForwardedPops(w *world) {
	w.disturbsBatches.Store(true)
	checkJobs(w, false, func(producer func() error) { w.withoutFaults(15*time.Second, producer, producer, producer) })
}

// runForwardedPopsUnderFaults checks that no held job is lost.
func runForwardedPopsUnderFaults(w *world) {
	checkJobs(w, true, func(producer func() error) {
		burst := func() {
			for range 10 {
				_ = producer() // only acknowledged jobs must arrive
			}
		}
		w.underFaults(burst, burst, burst)
	})
}

func checkJobs(w *world, isHeld bool, produce func(producer func() error)) {
	w.create()
	var pushed, delivered sync.Map
	ctx, cancel := context.WithCancel(context.Background())
	var workers sync.WaitGroup
	for i := range 6 {
		workers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(w.upTo(50 * time.Millisecond)) { // the time that a job takes
				p := w.pick()
				waiting, stop := context.WithTimeout(ctx, []time.Duration{time.Hour, w.upTo(time.Second)}[i%2])
				job, held, err := w.awaitJob(waiting, p, isHeld)
				stop()
				if err != nil && err != context.Canceled && !isHeld {
					w.report(needlessError, "a waiter failed: %v", err)
				}
				if err != nil || p.hasCrashed() {
					continue
				}
				if _, isRepeated := delivered.Swap(job, true); isHeld {
					p.databases.Engine.Release(database, held)
				} else if isRepeated {
					w.report(notSerializable, "job %s was delivered twice", job)
				}
			}
		})
	}
	produce(func() error {
		time.Sleep(w.upTo(100 * time.Millisecond)) // so that the workers block
		job := fmt.Sprint(w.serial.Add(1))
		err := w.pushJobs(w.pick(), job)
		if err == nil {
			pushed.Store(job, true)
		}
		return err
	})
	w.await(lostJob, func() error {
		for job := range pushed.Range {
			if _, isDelivered := delivered.Load(job); !isDelivered {
				return fmt.Errorf("job %s was not delivered", job)
			}
		}
		return nil
	})
	cancel()
	workers.Wait()
}

func TestModelWithForwardedWaiters(t *testing.T) {
	runScenarios(t, *runs, []modelScenario{
		{"late batches", runForwardedPops, "forwarded pops"},
		{"faults", runForwardedPopsUnderFaults, "forwarded pops"},
		{"lost poll", runLostPoll, "forwarded pops"},
	})
}

// runLostPoll loses the response to a poll that has taken the first of two jobs.
func runLostPoll(w *world) {
	w.create()
	owner, sender := w.all()[0], w.all()[1]
	defer w.keepBusy(owner)()
	must(0, w.pushJobs(owner, "first second"))
	intercept := func(deliver deliverFunc) ([]byte, error) {
		if w.bug == servedInDoubt {
			expose := sender.databases.Engine.ExposeWaiters(database)
			sender.interceptCommit.Store(new(func(changeFunc) error {
				expose()
				return nil
			}))
		}
		_, _ = deliver()
		return nil, errRefused
	}
	sender.interceptBatch.Store(&intercept)
	w.wantJob(sender, "first")
	w.wantJob(sender, "second")
}

func TestLargeJobsSurviveALostResponseOfTheOwner(t *testing.T) {
	for _, size := range []int{7 << 10, 40 << 10} {
		check(t, func(w *world) {
			w.create()
			owner, sender := w.all()[0], w.all()[1]
			defer w.keepBusy(owner)()
			job := strings.Repeat("j", size)
			var workers sync.WaitGroup
			for range 4 {
				workers.Go(func() { w.wantJob(sender, job) })
			}
			time.Sleep(200 * time.Millisecond) // the workers block
			sender.interceptBatch.Store(new(func(deliver deliverFunc) ([]byte, error) {
				_, _ = deliver()
				return nil, errRefused
			}))
			must(0, w.pushJobs(owner, strings.Repeat(job+" ", 4)))
			workers.Wait()
			if sender.interceptBatch.Load() != nil {
				w.report(stuck, "the pops were not forwarded")
			}
		})
	}
}

func TestASwapIgnoresTheValuesOfAFailedRound(t *testing.T) {
	check(t, func(w *world) {
		w.create()
		if got := w.pick().databases.Engine.SwapAfterFailedRound("9/key", "committed", "discarded"); got != "committed" {
			w.report(notSerializable, "the swap is based on the value %q", got)
		}
	})
}

func (w *world) wantJob(p *process, want string) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if job, _, err := w.awaitJob(ctx, p, false); job != want {
		w.report(lostJob, "a waiter got %q, %v, want %q", job, err, want)
	}
}

func TestForwardedWaitersAreServedInOrder(t *testing.T) {
	withBusyOwner(t, func(w *world, owner, sender *process) {
		const waiting = 20
		var workers sync.WaitGroup
		jobs := ""
		for i := range waiting {
			jobs += fmt.Sprint(i, " ")
			workers.Go(func() { w.wantJob(sender, fmt.Sprint(i)) })
			time.Sleep(100 * time.Millisecond) // fixes the order of the waiters
		}
		must(0, w.pushJobs(owner, jobs+"last"))
		w.wantJob(sender, "last")
		workers.Wait()
	})
}

func TestAForwardedWaiterGetsItsTurn(t *testing.T) {
	withBusyOwner(t, func(w *world, owner, sender *process) {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		for range 3 {
			w.background.Go(func() {
				for ctx.Err() == nil {
					_, _, _ = w.awaitJob(ctx, owner, false)
				}
			})
		}
		w.background.Go(func() {
			for ctx.Err() == nil {
				time.Sleep(200 * time.Millisecond) // jobs are scarce
				_ = w.pushJobs(owner, "job")       // the last one may outlast the node
			}
		})
		if _, _, err := w.awaitJob(ctx, sender, false); err != nil {
			w.report(stuck, "the owner's waiters got all jobs: %v", err)
		}
	})
}

func TestALoneReleaseIsForwarded(t *testing.T) {
	withBusyOwner(t, func(w *world, owner, sender *process) {
		must(0, w.pushJobs(owner, "job"))
		_, held, err := w.awaitJob(context.Background(), sender, true)
		sender.databases.Engine.Release(database, must(held, err))
		w.wantLength(owner, queueKey, 0)
	})
}

func TestPutBackRespectsFlushAndExpiry(t *testing.T) {
	withBusyOwner(t, func(w *world, owner, sender *process) {
		ctx := context.Background()
		flush := &engine.Transaction{Run: func(tx *engine.Tx) error {
			tx.Flush()
			return nil
		}}
		must(0, w.execute(owner, flush))
		for _, p := range []engine.Popped{
			{Key: queueKey, Elements: []byte("flushed"), Stamp: flush.Stamp - 1},
			{Key: queueKey, Elements: []byte("expired"), Stamp: flush.Stamp + 1, Ends: 1},
			{Key: queueKey, Elements: []byte("returned"), Stamp: flush.Stamp + 1},
		} {
			sender.databases.Engine.PutBack(ctx, p)
		}
		w.wantJob(sender, "returned")
	})
}

func TestRareWritesAreForwardedToABusyNode(t *testing.T) {
	withBusyOwner(t, func(w *world, _, sender *process) {
		for _, pause := range []time.Duration{0, 2 * time.Second, 3 * replication.RequestTimeout} {
			time.Sleep(pause) // writes are rare
			must(w.increment(sender, "9/n", 0))
		}
	})
}

func TestADistantReplicaIsNotStarved(t *testing.T) {
	t.Run("known distance", func(t *testing.T) { checkDistantReplica(t, 150*time.Millisecond) })
	t.Run("slower link", func(t *testing.T) { checkDistantReplica(t, time.Millisecond) })
}

// A replica cannot forward writes without the cluster time, and its first measurements may predate synced members.
func TestReplicaLearnsTheTimeSoonAfterTheMembersAreSynced(t *testing.T) {
	for range 30 { // the choice of peers is random
		check(t, func(w *world) {
			m := w.newMachine()
			m.isReplica = true
			replica := w.start(m, w.pick().ledger.Roster())
			w.await(stuck, w.checkSynced)
			time.Sleep(2 * time.Second) // fake time; the next round of exchanges is due within 1.25 s
			if _, isKnown := replica.Replica.ClusterTime(); !isKnown {
				w.report(stuck, "the replica does not know the cluster time")
			}
		})
	}
}

func checkDistantReplica(t *testing.T, measured time.Duration) {
	check(t, func(w *world) {
		member := w.pick()
		m := w.newMachine()
		m.isReplica = true
		far := w.start(m, member.ledger.Roster())
		w.await(stuck, w.checkSynced)
		w.create()
		far.distance.Store(int64(measured))
		far.linkDelay.Store(int64(75 * time.Millisecond))
		writeTo := func(p *process) func() error {
			return func() error {
				_, err := w.increment(p, "9/"+p.id, 0)
				return err
			}
		}
		w.withoutFaults(3*time.Second, writeTo(far))
		w.withoutFaults(15*time.Second, writeTo(far), writeTo(member), writeTo(member))
		defer w.keepBusy(member)()
		w.withoutFaults(3*time.Second, func() error { // a read that cannot be forwarded
			return w.doOn(far, true, func(*process, *engine.Tx) error { return nil })
		})
		if got := far.forwarded(); got < 25 {
			w.report(stuck, "the replica has forwarded %d writes", got)
		}
	})
}

// appendByte updates a key through the router, and returns the new length of its value.
func appendByte(p *process, key string) (length int, err error) {
	change := func(current replication.Record) (replication.Record, bool) {
		length = len(current.Value) + 1
		return replication.Record{Value: make([]byte, length)}, true
	}
	_, err = p.router.Update(context.Background(), key, replication.LevelQuorum, change)
	return length, err
}

func TestAnUpdateWithAStaleRecordIsForwardedAgain(t *testing.T) {
	withBusyOwner(t, func(w *world, owner, sender *process) {
		intercept := func(deliver deliverFunc) ([]byte, error) {
			must(appendByte(owner, "9/n"))
			return deliver()
		}
		sender.interceptBatch.Store(&intercept)
		if got := must(appendByte(sender, "9/n")); got != 2 {
			w.report(notSerializable, "the second update returned %d", got)
		}
	})
}

func TestForwardedUpdatesTakeEffectOnce(t *testing.T) {
	check(t, func(w *world) {
		w.create()
		w.disturbsBatches.Store(true)
		var lengths sync.Map
		var updates atomic.Int64
		client := func() error {
			time.Sleep(w.upTo(200 * time.Millisecond)) // varies the timing against the commits
			length, err := appendByte(w.pick(), "9/n")
			updates.Add(1)
			if _, isRepeated := lengths.Swap(length, true); isRepeated {
				w.report(notSerializable, "two updates returned %d", length)
			}
			return err
		}
		w.withoutFaults(15*time.Second, client, client, client, client)
		w.wantLength(w.pick(), "9/n", int(updates.Load()))
		if all := w.all(); all[0].forwarded()+all[1].forwarded() == 0 {
			w.report(stuck, "no update was forwarded")
		}
	})
}
