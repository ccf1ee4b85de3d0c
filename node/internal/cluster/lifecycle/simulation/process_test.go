package simulation

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/membertest"
)

// machine outlives the processes that run on it.
type machine struct {
	name, address string
	seeds         []string
	size          int // --cluster-size
	isReplica     bool
	// hasRoute and lookupHost replace the defaults of the network, unless they are nil.
	hasRoute   func(netip.Addr) bool
	lookupHost func(context.Context, string) ([]netip.Addr, error)
	// rejoins makes the machine restart after it has left, as under a supervisor.
	rejoins bool
	// isSuccessor marks a node of an intended second cluster. isReached is set once a member has invited any other node.
	isSuccessor bool
	isReached   atomic.Bool

	disk    atomic.Pointer[disk]
	process atomic.Pointer[process] // nil while the machine is down
	// isGone is set once the machine is lost or has left. It never starts again.
	isGone     atomic.Bool
	isIsolated atomic.Bool
	// isStarved is set while the machine receives no records, although it responds to other requests.
	isStarved atomic.Bool
}

func (m *machine) id() string { return m.disk.Load().id }

// isWorking reports whether the machine runs without a fault.
func (m *machine) isWorking() bool {
	fault, _ := m.disk.Load().currentFault()
	return m.process.Load() != nil && fault == "" && !m.isIsolated.Load() && !m.isStarved.Load()
}

// process is one run of a node. It implements replication.Peers.
type process struct {
	*lifecycle.Bridge
	w       *world
	machine *machine
	id      string
	records *storetest.Memory
	node    *membertest.Node
	clock   *version.Clock
	leaver  *lifecycle.Leaver

	life      context.Context // done once the process has exited
	exit      context.CancelFunc
	isLeaving atomic.Bool
	// isStopping is set by world.stop, which then signals stops. Only supervise calls Stop, because simulated time
	// stands still while a second caller waits for the first.
	isStopping atomic.Bool
	stops      chan struct{}
}

// start starts a process on m, unless one is running or m is gone.
func (w *world) start(m *machine) {
	if m.process.Load() != nil || m.isGone.Load() || w.life.Err() != nil {
		return
	}
	d := m.disk.Load()
	p := &process{
		Bridge: lifecycle.NewBridge(false), w: w, machine: m, id: d.id, records: &d.records,
		clock: version.NewClock(time.Now, version.Timestamp{}), stops: make(chan struct{}, 1),
	}
	p.life, p.exit = context.WithCancel(w.life)
	store := volume{&d.records, d, p}
	origin := rand.Uint64() | 1
	logger := w.logger.Named(m.name)
	cfg := p.Configure(membership.Config{
		ID: p.id, Name: m.name, Address: m.address, Origin: origin, Cluster: "test", Version: "test",
		Seeds: m.seeds, ClusterSize: m.size, Replica: m.isReplica, Storage: store, Logger: logger,
		HasRoute: m.hasRoute, LookupHost: m.lookupHost,
		MayBeExpected:    true,
		Writes:           func() uint64 { return store.Seen().Missing(new(seen.Set)) },
		HasOnlyOwnWrites: func() bool { return store.Len() == 0 }, // heads are internal keys
	})
	newView := cfg.View
	cfg.View = func(s *membership.Snapshot, before any) any {
		w.history.observe(s)
		return newView(s, before)
	}
	var err error
	p.node, err = w.net.StartWith(cfg, false, func(members *membership.Membership) {
		p.Membership = members
		created, err := replication.New(replication.Config{
			Store: store, State: store, Members: p.Bridge, Peers: p, Clock: p.clock, Origin: origin, Boot: "1",
			Uptime:     func() time.Duration { return time.Since(w.began) },
			OnRollback: func(err error) { w.fail("%s mistakes its data for an old copy: %v", m.name, err) },
			Logger:     logger,
		})
		if err != nil {
			panic(err)
		}
		p.Replication = created
	})
	if err != nil {
		p.exit()
		if p.Replication != nil {
			p.Replication.Close()
		}
		w.restartAfter(m, err)
		return
	}
	p.leaver = lifecycle.NewLeaver(lifecycle.LeaverConfig{
		Bridge: p.Bridge, IsMerged: func() bool { return true }, SetLeaving: p.setLeaving, Logger: logger,
	})
	m.process.Store(p)
	if m.isGone.Load() { // destroy has run since the check above, and may have found no process
		m.crash()
	}
	w.running.Go(func() {
		p.Replication.Run(p.life)
		p.Replication.Close()
	})
	w.running.Go(func() { p.leaver.Run(p.life) })
	w.running.Go(func() { p.supervise(store) })
	w.inspectSoon()
}

func (p *process) setLeaving(isLeaving bool) {
	p.isLeaving.Store(isLeaving)
	p.SetDraining(isLeaving)
	if !isLeaving {
		p.w.note("%s stays: %s", p.machine.name, p.leaver.StayReason())
	}
}

// supervise publishes the state of the disk until the process exits, and handles fatal errors.
func (p *process) supervise(store volume) {
	for {
		p.SetDisk(string(replication.DiskOf(store.Writable())))
		select {
		case <-time.After(tick):
		case <-p.life.Done():
			p.node.Kill()
			return
		case <-p.stops:
			p.Stop()
			p.machine.process.CompareAndSwap(p, nil)
			p.exit()
		case err := <-p.Fatal():
			if p.isStopping.Load() {
				continue
			}
			hasLeft := errors.Is(err, membership.ErrRemoved) && p.isLeaving.Load()
			if hasLeft {
				p.w.note("%s has left", p.machine.name)
				p.machine.isGone.CompareAndSwap(false, !p.machine.rejoins) // a lost machine stays lost
			}
			p.Stop()
			if p.life.Err() == nil {
				p.machine.crash()
				p.node.Kill()
				p.w.restartAfter(p.machine, err)
			}
		}
	}
}

// crash ends the process on m immediately, if there is one.
func (m *machine) crash() {
	if p := m.process.Swap(nil); p != nil {
		p.exit()
	}
}

// restartAfter restarts a machine whose process has exited with cause. It first waits for a working disk,
// and archives the data as a real node does.
func (w *world) restartAfter(m *machine, cause error) {
	d := m.disk.Load()
	options, _ := lifecycle.PlanArchive(cause, true)
	isExpected := errors.Is(cause, membership.ErrRemoved) || errors.Is(cause, membership.ErrOtherHistory) && m.isReached.Load()
	if fault, _ := d.currentFault(); fault == "" && !isExpected {
		w.fail("%s exits: %v", m.name, cause)
		return
	}
	w.running.Go(func() {
		for sleep.For(w.life, time.Second) == nil && !m.isGone.Load() && m.process.Load() == nil {
			if fault, _ := d.currentFault(); fault != "" {
				continue
			}
			if options != nil && m.disk.CompareAndSwap(d, d.archive(w.newID(m.name), options.Keep)) {
				w.note("%s archives its data and rejoins", m.name)
			}
			w.start(m)
			return
		}
	})
}
