package engine_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

const (
	database = 9
	// faultTime is how long clients run under faults, and patience how long the recovery may take.
	faultTime = 60 * time.Second
	patience  = 3 * time.Minute
)

// anomaly is a class of violations.
type anomaly string

const (
	notSerializable anomaly = "not strictly serializable"
	leftover        anomaly = "wrong records remain"
	wrongExpiry     anomaly = "wrong expiry"
	wrongScan       anomaly = "wrong scan"
	wrongLocalRead  anomaly = "wrong local read"
	wrongStamp      anomaly = "wrong stamp"
	lateWrite       anomaly = "late abandoned write"
	lostJob         anomaly = "lost job"
	lostWrite       anomaly = "lost plain write"
	lostRestore     anomaly = "lost restored value"
	needlessError   anomaly = "error without a fault"
	stuck           anomaly = "no recovery"
)

// world is a simulated cluster.
type world struct {
	markMember atomic.Pointer[func(*replication.Member)] // see announce

	bug       bug
	began     time.Time
	serial    atomic.Uint64 // for unique numbers, and for the order of events
	isFaulty  atomic.Bool
	headReads atomic.Int64 // counts the reads of heads at a majority
	syncTime  atomic.Int64 // is added to each write of records
	latency   atomic.Int64 // is added to each message
	window    atomic.Int64 // of all links; above 1, it allows direct reads
	offers    atomic.Bool  // see withOffers
	// hasSlowSyncs is what all stores report. It allows direct reads on short links.
	hasSlowSyncs  atomic.Bool
	background    sync.WaitGroup
	announcements sync.Map                  // has the ids of the nodes that may miss a creation
	portables     sync.Map                  // of *portable, by their requests
	coldFiles     atomic.Pointer[coldFiles] // or nil
	// hasExclusiveRuns and hasShortLinks are set before the clients start.
	hasExclusiveRuns, hasShortLinks bool
	// isReader, if set before the clients start, decides whether the next transaction on a node is read-only.
	isReader func(*process) bool
	// These faults are for scripted scenarios.
	losesPulls, hidesTombstones, disturbsBatches atomic.Bool

	lacksLargeBatches atomic.Bool
	// lacksCommitSpace makes all disks grant only the promises of read repairs, as at the end of their reserves.
	lacksCommitSpace atomic.Bool

	mu         sync.Mutex // guards the fields below
	random     *rand.Rand
	processes  map[string]*process
	cut        [2]string // the nodes that cannot reach each other; "" as the second means all
	violations map[anomaly]string
	counts     map[string]int
	history    []string
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newWorld(seed uint64, b bug, counts map[string]int) *world {
	w := &world{
		bug: b, began: time.Now(), random: rand.New(rand.NewPCG(seed, 1)), counts: counts,
		processes: make(map[string]*process), violations: make(map[anomaly]string),
	}
	w.window.Store(1 + int64(seed%2)*7)
	w.hasSlowSyncs.Store(seed%4 == 2)
	founders := []*machine{w.newMachine(), w.newMachine(), w.newMachine()}
	r := roster.New(founders[0].id)
	for _, m := range founders[1:] {
		r = must(r.With(roster.Change{Add: m.id}))
	}
	for _, m := range founders {
		m.state.Store("synced", []byte(r.Cluster+" "+m.id))
		w.start(m, r)
	}
	w.background.Go(w.gossip)
	w.await(stuck, w.checkSynced)
	return w
}

func (w *world) newMachine() *machine { return &machine{id: fmt.Sprintf("%032x", w.serial.Add(1))} }

func (w *world) close() {
	for _, p := range w.all() {
		p.crash()
	}
	w.background.Wait()
	time.Sleep(time.Minute) // for the messages in flight
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// note adds an event to the history, which is printed after a violation.
func (w *world) note(format string, args ...any) {
	event := fmt.Sprintf("%9.3f ", time.Since(w.began).Seconds()) + fmt.Sprintf(format, args...)
	w.locked(func() { w.history = append(w.history, event) })
}

// report records the first violation of each class.
func (w *world) report(a anomaly, format string, args ...any) {
	w.note("VIOLATION: "+format, args...)
	w.locked(func() {
		if w.violations[a] == "" {
			w.violations[a] = fmt.Sprintf(format, args...)
		}
	})
}

func (w *world) count(event string) { w.locked(func() { w.counts[event]++ }) }

func (w *world) draw(n int) (number int) {
	w.locked(func() { number = w.random.IntN(n) })
	return number
}

func (w *world) upTo(d time.Duration) time.Duration {
	return time.Duration(1+w.draw(int(d.Microseconds()))) * time.Microsecond
}

// strikes returns true once in n calls while faults are active.
func (w *world) strikes(n int) bool { return w.isFaulty.Load() && w.draw(n) == 0 }

func (w *world) running(id string) (p *process) {
	w.locked(func() { p = w.processes[id] })
	return p
}

func (w *world) all() (all []*process) {
	w.locked(func() { all = slices.Collect(maps.Values(w.processes)) })
	slices.SortFunc(all, func(a, b *process) int { return strings.Compare(a.id, b.id) })
	return all
}

func (w *world) pick() *process {
	all := w.all()
	return all[w.draw(len(all))]
}

func (w *world) connects(a, b string) (ok bool) {
	w.locked(func() { ok = !slices.Contains([][2]string{{a, b}, {b, a}, {a}, {b}}, w.cut) })
	return ok
}

func (w *world) gossip() {
	for all := w.all(); len(all) > 0; all = w.all() {
		for _, p := range all {
			for _, q := range all {
				if p != q && w.connects(p.id, q.id) && !w.strikes(5) {
					p.members.hear(q)
				}
			}
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// await reports a violation and returns false unless check succeeds in time.
func (w *world) await(a anomaly, check func() error) bool {
	for began := time.Now(); ; time.Sleep(500 * time.Millisecond) {
		err := check()
		if err == nil {
			return true
		}
		if time.Since(began) > patience {
			w.report(a, "%v", err)
			return false
		}
	}
}

func (w *world) checkSynced() error {
	for _, p := range w.all() {
		if s := p.members.status(); !s.isSynced || s.isMember == p.isReplica {
			return fmt.Errorf("node %s is not a synced member or replica: %+v", p.id, s)
		}
	}
	return nil
}

// underFaults calls each client repeatedly and concurrently, while it injects faults.
func (w *world) underFaults(clients ...func()) {
	w.isFaulty.Store(true)
	time.AfterFunc(faultTime, func() { w.isFaulty.Store(false) })
	var running sync.WaitGroup
	for _, client := range append(clients, w.injectFault) {
		running.Go(func() {
			for w.isFaulty.Load() {
				client()
				time.Sleep(w.upTo(time.Second))
			}
		})
	}
	running.Wait()
}

func (w *world) injectFault() {
	p := w.pick()
	lasts := w.upTo(4 * time.Second)
	kind := w.draw(12)
	w.note("%s: fault %d for %v", p, kind, lasts)
	switch kind {
	case 0, 1, 2:
		victims := []*process{p}
		if kind == 0 {
			victims = slices.DeleteFunc(w.all(), func(q *process) bool { return q == p })
		}
		for _, victim := range victims {
			w.count("crashes")
			victim.crash()
			defer w.start(victim.machine, roster.Roster{})
		}
	case 3, 4, 5, 6:
		cut := [2]string{p.id}
		if kind > 4 {
			cut[1] = w.pick().id
		}
		w.count("partitions")
		w.note("partition %q", cut)
		w.locked(func() { w.cut = cut })
		defer w.locked(func() { w.cut = [2]string{} })
	case 7:
		p.skew.Store(int64(w.upTo(400*time.Millisecond) - 200*time.Millisecond))
	case 8:
		p.skew.Store(int64(time.Hour) * int64(2*w.draw(2)-1))
		defer p.skew.Store(0)
	case 9:
		w.changeRoster(p)
	}
	time.Sleep(lasts)
}

// changeRoster adds a member with an empty disk, which usually replaces old.
func (w *world) changeRoster(old *process) {
	if w.checkSynced() != nil || old.isReplica {
		return
	}
	var change roster.Change
	if len(w.all()) == 5 || w.draw(3) > 0 {
		change.Remove = old.id
		old.crash()
	}
	learner := w.start(w.newMachine(), old.ledger.Roster())
	change.Add = learner.id
	w.await(stuck, func() error {
		p := w.pick()
		if p == learner || p.isReplica || !learner.members.status().isSynced || !p.members.status().isSynced {
			return errors.New("the learner has not caught up")
		}
		ctx, cancel := context.WithTimeout(p.life, 5*time.Second)
		defer cancel()
		return p.ledger.Change(ctx, peers{p}.agree, func(r roster.Roster) (roster.Change, bool) {
			return change, !r.Has(learner.id)
		})
	})
	w.count("roster changes")
	w.note("roster change %+v", change)
}

func (w *world) create() {
	w.await(stuck, func() error {
		_, err := w.pick().databases.Catalogue.Create(context.Background(), database, head.Settings{})
		return err
	})
}

// errCrashed is the outcome of a request whose node has crashed before it could reply.
var errCrashed = &replication.QuorumError{Written: replication.WrittenUnknown}

func isUnknown(err error) bool {
	missed, ok := errors.AsType[*replication.QuorumError](err)
	return ok && missed.Written == replication.WrittenUnknown
}

// do runs a transaction on a random node.
func (w *world) do(isReadOnly bool, run func(*process, *engine.Tx) error) error {
	return w.doOn(w.pick(), isReadOnly, run)
}

func (w *world) doOn(p *process, isReadOnly bool, run func(*process, *engine.Tx) error) error {
	t := &engine.Transaction{ReadOnly: isReadOnly, Keys: noKeys, Run: func(tx *engine.Tx) error {
		defer w.bug.afterRun(tx)
		return run(p, tx)
	}}
	w.enlarge(p, t)
	return w.execute(p, t)
}

func (w *world) execute(p *process, t *engine.Transaction) error {
	p.databases.Engine.Execute(context.Background(), database, []*engine.Transaction{t})
	if _, ok := errors.AsType[*replication.PanicError](t.Err); ok || errors.Is(t.Err, replication.ErrDamaged) {
		w.report(notSerializable, "a transaction failed with: %v", t.Err)
	}
	if p.hasCrashed() || isUnknown(t.Err) {
		w.count("unknown outcomes")
		return errCrashed
	}
	if t.Err == nil {
		w.count("transactions")
	}
	return t.Err
}

// awaitRecords waits until each node stores the given number of live records in the database.
func (w *world) awaitRecords(want int) {
	w.await(leftover, func() error {
		for _, p := range w.all() {
			var keys []string
			for key, meta := range p.memory.Scan("") {
				hasPrefix := func(prefix string) bool { return strings.HasPrefix(key, prefix) }
				if !meta.Deleted && slices.ContainsFunc(head.Prefixes(database), hasPrefix) {
					keys = append(keys, key)
				}
			}
			if len(keys) != want {
				return fmt.Errorf("a node has %d records, want %d: %q", len(keys), want, keys)
			}
		}
		return nil
	})
}
