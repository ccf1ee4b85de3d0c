package status

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

const (
	// maxWarmUpWait limits how long after its start a node can wait for its warm-up. "snakes status --wait ready" fails
	// after a minute.
	maxWarmUpWait = 45 * time.Second
	// maxDiscoveryWait is how long a node that could serve waits to hear from the remaining members.
	maxDiscoveryWait = 500 * time.Millisecond
	// A cold node counts as reading for readingTime after busyReads reads have waited for files concurrently.
	busyReads   = 4
	readingTime = 10 * time.Second
)

// ErrWarmingUp is the result of [Reporter.Ready] if the node only waits for its warm-up. Such a node fails health
// checks, but serves all requests.
var ErrWarmingUp = fmt.Errorf("this node is loading its newest values from the disk, "+
	"and is ready at most %d s after its start", maxWarmUpWait/time.Second)

// WarmUp decides for how long readiness waits for the warm-up of the store. It is safe for concurrent use.
type WarmUp struct {
	// Started is when the process started.
	Started time.Time
	// Store returns the state of the store.
	Store func() disk.WarmUp
	// Probe is disk.Store.ProbeReads.
	Probe func()
	// Discovered is closed once the node has tried to reach all other members.
	Discovered <-chan struct{}

	mu        sync.Mutex // guards the fields below
	outcome   waitOutcome
	servingAt time.Time // when the node first passed all other checks
	busyAt    time.Time // see busyReads
}

// waitOutcome is the state of the wait for the warm-up. Only waiting is not final.
type waitOutcome int

const (
	waiting waitOutcome = iota
	waitFinished
	waitSkipped // the other members cannot serve the clients any better
)

// waitFacts is what decides whether a node waits for its warm-up.
type waitFacts struct {
	isLoading bool
	uptime    time.Duration
	// knowsMembers is set once the node could serve, and has had time to hear from the other members.
	knowsMembers bool
	view         *membership.Snapshot
}

// decideWait is the rule for readiness. A member waits while the other ready members are a majority. After a power cut,
// the last member to start does not wait for members that have skipped their own wait and are as cold as itself.
func decideWait(f waitFacts) waitOutcome {
	self, _ := f.view.Member(f.view.Self)
	if !f.isLoading || f.uptime >= maxWarmUpWait || self.Replica {
		return waitFinished
	}
	ready := 0
	warmer := 0
	for _, m := range f.view.Members {
		if m.ID == self.ID || !isReadyMember(m) {
			continue
		}
		ready++
		if m.Warmth.Stage() != membership.StartedCold {
			warmer++
		}
	}
	if f.knowsMembers && (ready < replication.Majority(f.view.Known()) || warmer == 0) {
		return waitSkipped
	}
	return waiting
}

// isReadyMember reports whether m is a member that is ready, as far as gossip shows.
func isReadyMember(m membership.Member) bool {
	return m.Counted && m.Live && m.Synced && m.State != membership.Draining && m.Warmth != membership.WarmingUp &&
		replication.Disk(m.Disk).WriteError(false) == nil
}

// update advances the wait, and returns the resulting warmth of this node. canServe is set if all other readiness
// checks pass. w may be nil.
func (w *WarmUp) update(view *membership.Snapshot, canServe bool) membership.Warmth {
	if w == nil {
		return membership.Warm
	}
	store := w.Store()
	w.mu.Lock()
	defer w.mu.Unlock()
	if canServe && w.servingAt.IsZero() {
		w.servingAt = time.Now()
	}
	if w.outcome == waiting {
		w.outcome = decideWait(waitFacts{
			isLoading: store.IsRunning, uptime: time.Since(w.Started), view: view,
			knowsMembers: canServe && (sleep.IsClosed(w.Discovered) || time.Since(w.servingAt) >= maxDiscoveryWait),
		})
	}
	if store.FileReads >= busyReads {
		w.busyAt = time.Now()
	}
	stage := membership.Warm
	switch {
	case w.outcome == waiting:
		return membership.WarmingUp
	case w.outcome == waitSkipped && store.IsRunning:
		stage = membership.StartedCold
	case store.IsCold && time.Since(w.busyAt) < readingTime:
		stage = membership.Reading
	case store.IsCold:
		stage = membership.Cold
	}
	return stage | w.readSpeed(view, store)
}

// readSpeed returns the flag for this node's disk, or 0. A member probes its disk only while another one is slow.
func (w *WarmUp) readSpeed(view *membership.Snapshot, store disk.WarmUp) membership.Warmth {
	if store.IsSlow {
		return membership.SlowReads
	}
	isSlow := func(m membership.Member) bool {
		return m.ID != view.Self && m.Live && !m.Replica && m.Warmth&membership.SlowReads != 0
	}
	if self, _ := view.Member(view.Self); self.Replica || !slices.ContainsFunc(view.Members, isSlow) {
		return 0
	}
	w.Probe()
	if store.IsFast {
		return membership.FastReads
	}
	return 0
}
