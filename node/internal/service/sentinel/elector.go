package sentinel

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/sleep"
)

const (
	// observeInterval is how often a node checks its own health.
	observeInterval = 250 * time.Millisecond
	// maxPause is the longest pause of the process that does not end its term.
	maxPause = time.Second
)

// Errors of [Elector.Master].
var (
	ErrNoMajority = errors.New("this node cannot reach a majority of the members")
	ErrNoMaster   = errors.New("no member can serve Sentinel clients")
)

// Health is how well a node can serve clients. Higher is better.
type Health uint8

const (
	// Unavailable nodes are never elected, for example while they catch up or shut down.
	Unavailable Health = iota
	// Degraded nodes are not ready but still serve requests, for example after a drain. They are
	// elected only if no node is ready.
	Degraded
	// Ready nodes pass the readiness check.
	Ready
)

// Member is a member of the cluster as this node sees it.
type Member struct {
	// ID is the node id, and Address the HOST:PORT for clients.
	ID, Address string
	// Live reports whether requests may be sent to the member.
	Live bool
}

// Config configures an Elector. All fields are required.
type Config struct {
	// Self is the id of this node.
	Self string
	// Members returns the members that count toward a majority, in a new slice.
	Members func() []Member
	// Health returns the current health of this node.
	Health func() Health
	// Distance returns the round trip in which this node reaches a majority, or 0 if that is unknown.
	// Until isSettled is true, the real round trip may be shorter.
	Distance func() (roundTrip time.Duration, isSettled bool)
	// CheckLagging reports whether a member responds much later than the majority. It may take a few seconds.
	CheckLagging func(ctx context.Context, id string) bool
	// ReleaseClients closes the connections of clients, and waits briefly for their commands in progress.
	ReleaseClients func(context.Context)
	// Send delivers a message to [Elector.HandleMessage] on another node and returns the response.
	Send func(ctx context.Context, id string, message []byte) ([]byte, error)
	Log  hclog.Logger
}

// Elector is one node's participant in the election. It is safe for concurrent use.
type Elector struct {
	cfg Config

	lookups      atomic.Uint64 // the number of lookups that have started
	reportedTerm atomic.Uint64 // of a master that another member has just found slow, or 0
	// turn is held during a lookup and guards last and confirmedAt.
	turn        chan struct{}
	last        lookup
	confirmedAt time.Time // when a survey last confirmed the choice

	mu         sync.Mutex // guards the fields below
	choice     choice
	health     Health
	term       uint64
	termStart  time.Time
	yielded    uint64    // the last term that this node gave up as a far or slow master
	slowAt     time.Time // when it last gave one up as a slow master
	observedAt time.Time
	handover   chan struct{} // closed when StepDown has finished; nil before the first call
}

// New returns an Elector that knows no master yet. The caller must call Run.
func New(cfg Config) *Elector { return &Elector{cfg: cfg, turn: make(chan struct{}, 1)} }

// Run tracks the seniority of this node until ctx is done. It sends messages only if the master
// may be far or slow.
func (e *Elector) Run(ctx context.Context) {
	var yielding sync.WaitGroup
	defer yielding.Wait()
	yielding.Go(func() { e.yieldIfFar(ctx) })
	yielding.Go(func() { e.replaceSlowMasters(ctx) })
	e.observe()
	for sleep.For(ctx, observeInterval) == nil {
		e.observe()
	}
}

// observe returns the status of this node. It starts a new term if the health has changed, if the
// node was replaced as the master, or if the previous call was so long ago that the process must
// have been paused.
func (e *Elector) observe() status {
	health := e.cfg.Health()
	if !hasMajority(e.cfg.Members()) {
		health = Unavailable
	}
	distance, isSettled := e.cfg.Distance()
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	isReplaced := e.choice.Replaced == e.term || e.yielded == e.term
	if health != e.health || now.Sub(e.observedAt) > observeInterval+maxPause || isReplaced {
		e.health = health
		e.term = rand.Uint64() | 1 // never 0, which means no term
		e.termStart = now
	}
	e.observedAt = now
	return status{
		Health: e.health, Term: e.term, Seniority: now.Sub(e.termStart), Distance: distance, IsSettled: isSettled,
		WasSlow: now.Sub(e.slowAt) < slowMemory,
	}
}

// IsMaster reports whether this node is the master, as far as it knows.
func (e *Elector) IsMaster() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.choice.ID == e.cfg.Self && e.choice.Term == e.term
}

func hasMajority(members []Member) bool {
	live := 0
	for _, m := range members {
		if m.Live {
			live++
		}
	}
	return live > len(members)/2
}

// StepDown calls withdraw, which must end the term, normally by lowering the health of this node.
//
// If this node is the master, no node learns of the change before withdraw returns. withdraw can
// therefore wait for the commands in progress, which clients would resend if they switched to
// another master earlier. After a second, the other nodes consider this one unresponsive and stop
// waiting.
func (e *Elector) StepDown(withdraw func(isMaster bool)) {
	done := make(chan struct{})
	defer close(done)
	e.mu.Lock()
	isMaster := e.choice.ID == e.cfg.Self && e.choice.Term == e.term
	if isMaster {
		e.handover = done
	}
	e.mu.Unlock()
	withdraw(isMaster)
	e.observe()
}

// ownStatus returns the status of this node once no StepDown is in progress.
func (e *Elector) ownStatus(ctx context.Context) (status, error) {
	// Observe before checking for a handover, so that a change by a concurrent StepDown is never
	// returned early.
	current := e.observe()
	e.mu.Lock()
	handover := e.handover
	e.mu.Unlock()
	if handover == nil {
		return current, nil
	}
	select {
	case <-handover:
		return e.observe(), nil
	case <-ctx.Done():
		return status{}, ctx.Err()
	}
}

// merge adopts other if it supersedes the choice of this node, and returns the resulting choice.
func (e *Elector) merge(other choice) choice {
	e.mu.Lock()
	defer e.mu.Unlock()
	if other.supersedes(e.choice) {
		e.choice = other
	}
	return e.choice
}

// current returns the choice of this node.
func (e *Elector) current() choice { return e.merge(choice{}) }
