package engine_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// portable is a transaction of the model that other nodes can run. Its results reach the client only as bytes.
type portable struct {
	keys       engine.KeyList
	request    string
	isReadOnly bool
	isVital    bool
	run        func(*engine.Tx) []string
	results    []string
}

func (t *portable) CanForward() bool              { return true }
func (t *portable) AppendRequest(b []byte) []byte { return append(b, t.request...) }

func (t *portable) SetResult(result []byte) error {
	t.results = strings.Split(string(result), ",")[1:]
	return nil
}

// doPortable runs a transaction that p may forward. The results must not contain commas.
func (w *world) doPortable(p *process, isReadOnly bool, run func(*engine.Tx) []string) ([]string, error) {
	t := &portable{request: fmt.Sprint(w.serial.Add(1)), isReadOnly: isReadOnly}
	t.run = func(tx *engine.Tx) []string {
		defer w.bug.afterRun(tx)
		return run(tx)
	}
	w.portables.Store(t.request, t)
	err := w.execute(p, &engine.Transaction{ReadOnly: isReadOnly, Keys: noKeys, Portable: t, Run: func(tx *engine.Tx) error {
		t.results = t.run(tx)
		return nil
	}})
	return t.results, err
}

// decode implements engine.Config.Decode.
func (p *process) decode(_ int, request []byte) (engine.Remote, error) {
	found, _ := p.w.portables.Load(string(request))
	t := found.(*portable)
	isVital := func() bool { return t.isVital }
	return engine.Remote{ReadOnly: t.isReadOnly, Keys: t.keys, IsVital: isVital, Run: func(tx *engine.Tx) ([]byte, error) {
		p.w.count("forwarded runs")
		return []byte(strings.Join(append([]string{"results"}, t.run(tx)...), ",")), nil
	}}, nil
}

// forward implements engine.Config.Forward.
func (p *process) forward(ctx context.Context, id string, message []byte) ([]byte, error) {
	w := p.w
	w.locked(func() { p.largestBatch.Store(max(p.largestBatch.Load(), int64(len(message)))) })
	repeats := w.strikes(20) || w.disturbsBatches.Load() && w.draw(30) == 0
	deliver := func() ([]byte, error) {
		return callAndRepeat(context.WithoutCancel(ctx), p, id, repeats, func(to *process) ([]byte, error) {
			to.pause()
			w.delayBatch()
			defer w.delayBatch()
			if engine.IsListing(message) {
				return to.handleListing(message)
			}
			return to.databases.Engine.HandleForwarded(message)
		})
	}
	if intercept := p.interceptBatch.Swap(nil); intercept != nil {
		return (*intercept)(deliver)
	}
	response, err := deliver()
	if repeats {
		return nil, errRefused
	}
	return response, err
}

// delayBatch sometimes delays a batch or its response for about as long as its sender waits.
func (w *world) delayBatch() {
	if w.disturbsBatches.Load() && w.draw(60) == 0 {
		w.count("late batches")
		time.Sleep(replication.DefaultSilence - 50*time.Millisecond + w.upTo(150*time.Millisecond))
	}
}

// distanceTo implements engine.Config.Distance.
func (p *process) distanceTo(string) time.Duration {
	return cmp.Or(time.Duration(p.distance.Load()), time.Millisecond)
}

// increment adds 1 to a counter that is stored as that many bytes, and returns the new value.
func (w *world) increment(p *process, key string, padding int) (string, error) {
	results, err := w.doPortable(p, false, func(tx *engine.Tx) []string {
		value := string(tx.Get(key).Bytes) + "1"
		tx.Put(key, text(value))
		return []string{fmt.Sprint(len(value)), strings.Repeat(" ", padding)}
	})
	if err != nil {
		return "", err
	}
	return results[0], nil
}

// compete runs two clients on each of the nodes until isDone returns true, and returns the owner.
func (w *world) compete(isDone func() bool, nodes ...*process) *process {
	var clients sync.WaitGroup
	began := time.Now()
	for i := range 2 * len(nodes) {
		clients.Go(func() {
			for !isDone() && time.Since(began) < time.Minute {
				must(w.doPortable(nodes[i/2], false, func(tx *engine.Tx) []string {
					tx.Put("9/load", text(""))
					return nil
				}))
			}
		})
	}
	clients.Wait()
	if !isDone() {
		w.report(stuck, "the competition has not reached its goal")
	}
	return w.running(nodes[0].localHead().Ownership.Owner)
}

func (p *process) forwarded() uint64 { return p.databases.Engine.Stats()[database].Forwarded }

// startForwarding creates the database, and returns its owner and a node that forwards to it.
func (w *world) startForwarding() (owner, sender *process) {
	w.create()
	all := w.all()
	owner = w.compete(func() bool { return all[0].forwarded()+all[1].forwarded() > 20 }, all[0], all[1])
	if owner == all[0] {
		return owner, all[1]
	}
	return owner, all[0]
}

// failOwner makes a node fail for two seconds, and waits until it has recovered.
func (w *world) failOwner(owner *process) {
	const duration = 2 * time.Second
	w.count("failed owners")
	kind := w.draw(3)
	w.note("%s: the owner has fault %d", owner, kind)
	switch kind {
	case 0:
		owner.crash()
		time.Sleep(duration)
		w.start(owner.machine, roster.Roster{})
	case 1:
		w.locked(func() { w.cut = [2]string{owner.id} })
		time.Sleep(duration)
		w.locked(func() { w.cut = [2]string{} })
	case 2:
		owner.nextPause.Store(int64(duration))
		time.Sleep(duration)
	}
	w.await(stuck, w.checkSynced)
}

// wantLength reports a violation unless the value of key has the given length, once late batches have arrived.
func (w *world) wantLength(p *process, key string, want int) {
	time.Sleep(10 * time.Second)
	must(0, w.doOn(p, true, func(_ *process, tx *engine.Tx) error {
		if got := len(tx.Get(key).Bytes); got != want {
			w.report(notSerializable, "%s has the length %d, want %d", key, got, want)
		}
		return nil
	}))
}

func check(t *testing.T, scenario func(*world)) {
	t.Helper()
	if found, history := simulate(t, 1, scenario, "", map[string]int{}); len(found) > 0 {
		saveHistory(t, 1, history)
		t.Error(found)
	}
}

type deliverFunc = func() ([]byte, error)

func TestAForwardedWriteTakesEffectOnce(t *testing.T) {
	const largeResult = 8 << 10
	crashAfterCommit := func(owner *process, deliver deliverFunc) ([]byte, error) {
		_, _ = deliver()
		owner.crash()
		return nil, errRefused
	}
	for name, c := range map[string]struct {
		fault     func(owner *process, deliver deliverFunc) ([]byte, error)
		padding   int
		isUnknown bool
	}{
		"the owner crashes before the commit": {fault: func(owner *process, deliver deliverFunc) ([]byte, error) {
			owner.crash()
			return deliver()
		}},
		"the owner crashes after the commit":  {fault: crashAfterCommit},
		"the mark has no room for the result": {fault: crashAfterCommit, padding: largeResult, isUnknown: true},
		"the batch is late": {fault: func(_ *process, deliver deliverFunc) ([]byte, error) {
			time.Sleep(2 * time.Second)
			return deliver()
		}},
		"the batch arrives twice": {fault: func(_ *process, deliver deliverFunc) ([]byte, error) {
			_, _ = deliver()
			return deliver()
		}},
		"a large response is late": {padding: largeResult, fault: func(_ *process, deliver deliverFunc) ([]byte, error) {
			defer time.Sleep(1200 * time.Millisecond)
			return deliver()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			check(t, func(w *world) {
				owner, sender := w.startForwarding()
				intercept := func(deliver deliverFunc) ([]byte, error) { return c.fault(owner, deliver) }
				sender.interceptBatch.Store(&intercept)
				got, err := w.increment(sender, "9/n", c.padding)
				if sender.interceptBatch.Load() != nil {
					w.report(stuck, "the write was not forwarded")
				}
				if isUnknown(err) != c.isUnknown || !c.isUnknown && got != "1" {
					w.report(needlessError, "the write returned %q, %v", got, err)
				}
				w.wantLength(sender, "9/n", 1)
			})
		})
	}
}

func TestABatchDoesNotRunAfterItsDeadline(t *testing.T) {
	check(t, func(w *world) {
		owner, sender := w.startForwarding()
		intercept := func(deliver deliverFunc) ([]byte, error) {
			w.locked(func() { w.cut = [2]string{sender.id} }) // so the term continues
			time.Sleep(9 * time.Second)
			w.locked(func() { w.cut = [2]string{} })
			return deliver()
		}
		sender.interceptBatch.Store(&intercept)
		if _, err := w.increment(sender, "9/n", 0); !isUnknown(err) {
			w.report(stuck, "a write on a partitioned node returned %v", err)
		}
		w.wantLength(owner, "9/n", 0)
	})
}

// runRepeatedBatch delivers a batch that has changed nothing again, once its condition holds.
func runRepeatedBatch(w *world) {
	owner, sender := w.startForwarding()
	var repeat deliverFunc
	intercept := func(deliver deliverFunc) ([]byte, error) {
		repeat = deliver
		response, err := deliver()
		if w.bug != hiddenRepetition {
			err = errors.New("the batch may have arrived twice")
		}
		return response, err
	}
	sender.interceptBatch.Store(&intercept)
	must(w.doPortable(sender, false, func(tx *engine.Tx) []string {
		tx.Delete("9/n")
		return nil
	}))
	must(w.increment(owner, "9/n", 0))
	must(repeat())
	w.wantLength(owner, "9/n", 1)
}

func TestARepeatedBatchHasNoEffect(t *testing.T) { check(t, runRepeatedBatch) }

func TestForwardingContinuesOnSlowDisks(t *testing.T) {
	check(t, func(w *world) {
		owner, sender := w.startForwarding()
		for _, syncTime := range []time.Duration{200 * time.Millisecond, 600 * time.Millisecond} {
			w.syncTime.Store(int64(syncTime))
			before := sender.forwarded()
			if got := w.compete(func() bool { return sender.forwarded() > before+10 }, owner, sender); got != owner {
				w.report(stuck, "with syncs of %v, the owner is %v, want %s", syncTime, got, owner)
			}
		}
	})
}

func TestALoneClientIsNotForwarded(t *testing.T) {
	check(t, func(w *world) {
		_, sender := w.startForwarding()
		write := func() error {
			_, err := w.increment(sender, "9/n", 0)
			return err
		}
		w.withoutFaults(3*time.Second, write)
		before := sender.forwarded()
		w.withoutFaults(time.Second, write)
		if after := sender.forwarded(); after != before {
			w.report(stuck, "%d writes of the only client were forwarded", after-before)
		}
	})
}

func TestANearMemberReplacesAFarOwner(t *testing.T) {
	check(t, func(w *world) {
		far, near := w.startForwarding()
		far.distance.Store(int64(30 * time.Millisecond))
		before := far.forwarded()
		if owner := w.compete(func() bool { return far.forwarded() > before+20 }, near, far); owner != near {
			w.report(stuck, "the owner is %s, want %s", owner, near)
		}
	})
}

func TestReplicasForwardToAMember(t *testing.T) {
	check(t, func(w *world) {
		var replicas []*process
		for range 2 {
			m := w.newMachine()
			m.isReplica = true
			replicas = append(replicas, w.start(m, w.all()[0].ledger.Roster()))
		}
		w.await(stuck, w.checkSynced)
		w.create()
		haveForwarded := func() bool { return min(replicas[0].forwarded(), replicas[1].forwarded()) > 20 }
		if owner := w.compete(haveForwarded, replicas...); owner == nil || owner.isReplica {
			w.report(stuck, "the owner is %v, want a member", owner)
		}
	})
}

// TestACommitOnAnUncommittedHeadHasAKnownOutcome lets a reader or a writer discard a commit together with its base.
func TestACommitOnAnUncommittedHeadHasAKnownOutcome(t *testing.T) {
	for _, hasRival := range []bool{false, true} {
		check(t, func(w *world) {
			w.create()
			time.Sleep(5 * time.Second) // for the maintenance after a creation
			p, rival := w.all()[0], w.all()[1]
			overtake := func(change changeFunc) error {
				current, _, err := p.Get(p.life, head.Key(database), replication.LevelQuorum)
				change(engine.UncommittedSuccessor(must(current, err)))
				if hasRival {
					must(w.increment(rival, "9/other", 0))
				}
				return &replication.QuorumError{Acks: 2, Need: 2, Written: replication.WrittenUnknown}
			}
			p.interceptCommit.Store(&overtake)
			if got, err := w.increment(p, "9/n", 0); got != "1" || p.interceptCommit.Load() != nil {
				w.report(needlessError, "with a rival (%t), the write returned %q, %v", hasRival, got, err)
			}
			w.wantLength(rival, "9/n", 1)
		})
	}
}
