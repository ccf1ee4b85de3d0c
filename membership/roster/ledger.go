package roster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// Ballot orders the attempts to decide what follows a base. The zero Ballot is below all others.
type Ballot struct {
	Round uint64 `json:"round"`
	Node  string `json:"node"` // the proposer; makes ballots distinct
}

func (b Ballot) compare(c Ballot) int {
	return cmp.Or(cmp.Compare(b.Round, c.Round), cmp.Compare(b.Node, c.Node))
}

// proposal is a roster that was accepted, under a ballot, to follow the one in force.
type proposal struct {
	Ballot Ballot `json:"ballot"`
	Next   Roster `json:"next"`
}

// state is the durable state of a ledger.
type state struct {
	// Roster is in force.
	Roster Roster `json:"roster"`
	// Learners are the enrolled nodes that Roster has neither added nor removed, in ascending
	// order.
	// Invariant: each node in a roster that this node accepted to follow is in Roster or here.
	Learners []string `json:"learners,omitempty"`
	// Promised and Accepted are this node's part in deciding what follows Roster.
	Promised Ballot    `json:"promised"`
	Accepted *proposal `json:"accepted,omitempty"`
}

// Knowledge is what ledgers send each other: the roster in force, the one that the sender has
// accepted to follow it, if any, and the learners. These are in ascending order, and the roster in
// force has neither added nor removed them. They include all nodes of rosters proposed to follow
// it.
type Knowledge struct {
	Roster   Roster   `json:"roster"`
	Accepted *Roster  `json:"accepted,omitempty"`
	Learners []string `json:"learners,omitempty"`
}

// HasEnrolled reports whether a node is a member or learner.
func (k Knowledge) HasEnrolled(id string) bool { return k.Roster.Has(id) || contains(k.Learners, id) }

// ErrOtherCluster is returned by Merge and Answer for knowledge of another cluster, and by Enroll
// for nodes of another cluster.
var ErrOtherCluster = errors.New("roster belongs to another cluster")

// ErrMoved is returned by Join if the roster has changed since the decision to join.
var ErrMoved = errors.New("roster was changed concurrently")

// ErrNotEnrolled is returned, with the error of Save, by Merge and Answer if learners could not be
// saved. Merge has merged everything else.
var ErrNotEnrolled = errors.New("learners not enrolled")

// Ledger is the durable copy of the roster on one node, and its part in changing the roster. It is
// safe for concurrent use. Methods that only read never wait for the disk.
type Ledger struct {
	cfg Config

	known atomic.Pointer[snapshot]

	mu sync.Mutex // held while known is replaced, including the time for saving it
	// enrolling has the nodes that waiting calls want to enroll. The next save includes them all.
	// Otherwise, when many nodes join, each call would wait for the disk once for each call before
	// it.
	enrolling enrollmentQueue
	// round is the highest round observed. It need not be durable; the next proposal uses a higher
	// one.
	round atomic.Uint64
}

// enrollmentQueue has nodes that are to be enrolled in a cluster.
type enrollmentQueue struct {
	mu      sync.Mutex // guards the fields below
	cluster string
	ids     []string
}

func (c *enrollmentQueue) add(cluster string, ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster != cluster {
		c.cluster = cluster
		c.ids = nil
	}
	c.ids = append(c.ids, ids...)
}

// takeAll removes and returns the nodes that are to be enrolled in the given cluster.
func (c *enrollmentQueue) takeAll(cluster string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster != cluster {
		return nil
	}
	ids := c.ids
	c.ids = nil
	return ids
}

// snapshot is what a ledger knows at one moment. It is immutable.
type snapshot struct {
	state
	// version counts the changes since Open.
	version uint64
	// proposed has the rosters that other nodes have accepted to follow the one in force. It need
	// not be durable, because every quorum reports them again.
	proposed []Roster

	stampOnce sync.Once // guards stampText
	stampText string
}

// Config configures a Ledger.
type Config struct {
	// Self is the id of this node.
	Self string
	// Saved is the argument of the last successful Save, or nil for a new node.
	Saved []byte
	// Save makes its argument durable before it returns. It is called with a lock held and must not
	// call methods that change the ledger.
	Save func([]byte) error
	// Changed is called after each change of what the ledger knows, without a lock, before the call
	// that made the change returns. May be nil.
	Changed func()
}

// Open returns the ledger of a node. An error means that the saved state is invalid.
func Open(cfg Config) (*Ledger, error) {
	if cfg.Changed == nil {
		cfg.Changed = func() {}
	}
	l := &Ledger{cfg: cfg}
	var s state
	if cfg.Saved != nil {
		if err := json.Unmarshal(cfg.Saved, &s); err != nil {
			return nil, fmt.Errorf("read saved roster: %w", err)
		}
		if !s.Roster.IsZero() {
			if err := s.knowledge().validate(); err != nil {
				return nil, fmt.Errorf("read saved roster: %w", err)
			}
		}
	}
	l.known.Store(&snapshot{state: s})
	return l, nil
}

// update calls f, which may change what l knows, with the lock held, and then Config.Changed if
// there was a change.
func (l *Ledger) update(f func() error) error {
	l.mu.Lock()
	before := l.known.Load()
	err := f()
	changed := l.known.Load() != before
	l.mu.Unlock()
	if changed {
		l.cfg.Changed()
	}
	return err
}

// Roster returns the roster in force, or the zero Roster if this node is in no cluster yet.
func (l *Ledger) Roster() Roster { return l.known.Load().Roster }

// Changes returns how often the knowledge of l has changed since Open. While it stays the same, so
// do all other results of l.
func (l *Ledger) Changes() uint64 { return l.known.Load().version }

// Rosters returns the roster in force and those that may follow it, or may have done so already
// without this node knowing. A quorum must be one in each of them. The result is empty if this node
// is in no cluster yet.
func (l *Ledger) Rosters() []Roster {
	k := l.known.Load()
	if k.Roster.IsZero() {
		return nil
	}
	rosters := []Roster{k.Roster}
	if k.Accepted != nil {
		rosters = append(rosters, k.Accepted.Next)
	}
	for _, next := range k.proposed {
		if k.Accepted == nil || !k.Accepted.Next.Equal(next) {
			rosters = append(rosters, next)
		}
	}
	return rosters
}

// Pending reports whether a change is in progress with an outcome that this node does not know.
func (l *Ledger) Pending() bool { return len(l.Rosters()) > 1 }

// Stamp returns a short text that differs between ledgers with different knowledge. It is cached
// until something changes, because each request between nodes has it.
func (l *Ledger) Stamp() string { return l.known.Load().stamp() }

func (k *snapshot) stamp() string {
	k.stampOnce.Do(func() {
		own := k.knowledge()
		if own.Roster.IsZero() {
			k.stampText = "none"
			return
		}
		k.stampText = own.Roster.Hash()
		if own.Accepted != nil {
			k.stampText += "+" + own.Accepted.Hash()
		}
		if len(own.Learners) > 0 {
			k.stampText += "*" + Roster{Added: own.Learners}.Hash()
		}
	})
	return k.stampText
}

// Knowledge returns what l knows durably, which is also what it sends to other ledgers.
func (l *Ledger) Knowledge() Knowledge { return l.known.Load().knowledge() }

func (s state) knowledge() Knowledge {
	k := Knowledge{Roster: s.Roster, Learners: s.Learners}
	if s.Accepted != nil {
		k.Accepted = &s.Accepted.Next
	}
	return k
}

// Enroll makes nodes of the given cluster learners, durably and all at once. Nodes that are
// learners or in the roster in force already do not change. Enroll returns ErrOtherCluster if this
// node is in another cluster, perhaps since a moment ago, and ErrBadChange if one of the nodes was
// removed or has an invalid id, or if this node is in no cluster. After either error none was
// enrolled.
func (l *Ledger) Enroll(cluster string, ids ...string) error {
	now := l.known.Load()
	if err := now.mayEnroll(cluster, ids); err != nil || now.hasEnrolled(ids) {
		return err
	}
	l.enrolling.add(cluster, ids)
	return l.update(func() error {
		if err := l.known.Load().mayEnroll(cluster, ids); err != nil {
			return err
		}
		return l.enroll(ids)
	})
}

// mayEnroll returns an error if nodes of a cluster cannot become learners.
func (s state) mayEnroll(cluster string, ids []string) error {
	if s.Roster.IsZero() {
		return fmt.Errorf("%w: it belongs to no cluster", ErrBadChange)
	}
	if s.Roster.Cluster != cluster {
		return ErrOtherCluster
	}
	for _, id := range ids {
		switch {
		case s.Roster.HasRemoved(id):
			return fmt.Errorf("%w: %s was removed", ErrBadChange, id)
		case !isID(id):
			return fmt.Errorf("%w: %.40q is not a node id", ErrBadChange, id)
		}
	}
	return nil
}

// hasEnrolled reports whether each of ids is a learner or mentioned in the roster.
func (s state) hasEnrolled(ids []string) bool {
	return !slices.ContainsFunc(ids, func(id string) bool {
		return !contains(s.Learners, id) && !contains(s.Roster.Added, id) && !contains(s.Roster.Removed, id)
	})
}

// enroll makes learners of those ids that the roster in force does not mention. It is called by
// update.
func (l *Ledger) enroll(ids []string) error {
	s := l.known.Load().state
	if s.hasEnrolled(ids) {
		return nil
	}
	s.Learners = merge(s.Learners, ids)
	return l.save(s)
}

// Join makes next, a roster of another cluster, the roster in force: the node has bootstrapped that
// cluster, or becomes a learner in it. before is the roster on which the decision was based. If
// that is not in force any more, or a change of it is in progress, Join does nothing and returns
// ErrMoved.
func (l *Ledger) Join(before, next Roster) error {
	if err := next.validate(); err != nil {
		return err
	}
	if next.Cluster == before.Cluster {
		return fmt.Errorf("%w: this node is already in that cluster", ErrBadChange)
	}
	return l.update(func() error {
		if k := l.known.Load(); !k.Roster.Equal(before) || k.Accepted != nil {
			return ErrMoved
		}
		return l.save(state{Roster: next, Learners: []string{l.cfg.Self}})
	})
}

// Force applies c without the agreement of others. It is for operators, when no majority is left to
// ask. If two ledgers force each other's members out, they merge to a roster without members, in
// which no quorum is possible any more.
func (l *Ledger) Force(c Change) error {
	return l.update(func() error {
		s := l.known.Load().state
		next, err := s.Roster.With(c)
		if err != nil {
			return err
		}
		return l.save(state{Roster: next, Learners: s.Learners})
	})
}

// Merge merges what another ledger knows. It returns ErrOtherCluster, and merges nothing, if that
// ledger belongs to another cluster, or l is in none yet.
func (l *Ledger) Merge(k Knowledge) error {
	if k.Roster.IsZero() {
		return nil
	}
	if err := k.validate(); err != nil {
		return err
	}
	switch now := l.known.Load(); {
	case now.Roster.Cluster != k.Roster.Cluster:
		return ErrOtherCluster
	case now.contains(k):
		return nil // the most common case, which must not wait while something else is saved
	}
	l.enrolling.add(k.Roster.Cluster, k.learners())
	return l.update(func() error { return l.merge(k) })
}

// learners returns all nodes that a ledger with this knowledge must know durably, besides those of
// its roster.
func (k Knowledge) learners() []string {
	if k.Accepted == nil {
		return k.Learners
	}
	return merge(k.Learners, k.Accepted.Added)
}

// contains reports whether other, which is of the same cluster, has nothing new.
func (k *snapshot) contains(other Knowledge) bool {
	if !k.Roster.Contains(other.Roster) || !k.hasEnrolled(other.learners()) {
		return false
	}
	return other.Accepted == nil || !other.Roster.Equal(k.Roster) || slices.ContainsFunc(k.proposed, other.Accepted.Equal)
}

// merge is called by update.
func (l *Ledger) merge(k Knowledge) error {
	ours := l.known.Load().state
	if ours.Roster.Cluster != k.Roster.Cluster {
		return ErrOtherCluster
	}
	if !ours.Roster.Contains(k.Roster) {
		// Promises and the accepted proposal were for the previous roster, so they are dropped.
		next := state{Roster: ours.Roster.union(k.Roster), Learners: merge(ours.Learners, k.Learners)}
		if err := l.save(next); err != nil {
			return err
		}
	}
	if k.Accepted != nil {
		l.recordProposal(k.Roster, *k.Accepted)
	}
	// This is the last step: a node with a failing disk must still count quorums in all rosters
	// that it knows of.
	if err := l.enroll(k.learners()); err != nil {
		return fmt.Errorf("%w: %w", ErrNotEnrolled, err)
	}
	return nil
}

// recordProposal records that another node has accepted next to follow base. It is called by
// update.
func (l *Ledger) recordProposal(base, next Roster) {
	now := l.known.Load()
	if !base.Equal(now.Roster) || slices.ContainsFunc(now.proposed, next.Equal) {
		return
	}
	l.known.Store(&snapshot{state: now.state, version: now.version + 1, proposed: append(slices.Clip(now.proposed), next)})
}

// save makes s durable and then publishes it. It is called by update.
func (l *Ledger) save(s state) error {
	s.Learners = s.Roster.unmentioned(merge(s.Learners, l.enrolling.takeAll(s.Roster.Cluster)))
	b, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return err
	}
	if err := l.cfg.Save(append(b, '\n')); err != nil {
		return fmt.Errorf("save roster: %w", err)
	}
	before := l.known.Load()
	next := &snapshot{state: s, version: before.version + 1}
	if before.Roster.Equal(s.Roster) {
		next.proposed = before.proposed
	}
	l.known.Store(next)
	return nil
}

func (k Knowledge) validate() error {
	if err := k.Roster.validate(); err != nil {
		return err
	}
	if err := validateIDs(k.Learners); err != nil {
		return err
	}
	if len(k.Roster.unmentioned(k.Learners)) != len(k.Learners) {
		return errors.New("a learner is already in the roster or was removed")
	}
	if k.Accepted == nil {
		return nil
	}
	return k.Roster.checkStep(*k.Accepted)
}

// Message is a request from one ledger to another.
type Message struct {
	// From is what the sender knows. The receiver merges it first.
	From Knowledge `json:"from"`
	// Base is the hash of the roster that the ballot is about.
	Base   string `json:"base"`
	Ballot Ballot `json:"ballot"`
	// Next is the roster to accept; nil requests only a promise.
	Next *Roster `json:"next,omitempty"`
	// Want is, with a request for a promise, the change that the sender would propose. A receiver
	// with better information refuses, as long as no node has accepted the change.
	Want Change `json:"want"`
}

// Reply is the answer to a Message.
type Reply struct {
	// OK reports that the ledger has promised or accepted.
	OK bool `json:"ok"`
	// From is what the answering ledger knows. If OK is set, it is about the requested base;
	// otherwise another base may be the reason for the refusal.
	From Knowledge `json:"from"`
	// Promised is the highest ballot that the answering ledger has promised.
	Promised Ballot `json:"promised"`
	// Ballot is the ballot under which it accepted From.Accepted.
	Ballot Ballot `json:"ballot"`
}

// Answer is the acceptor of Paxos. It answers a message from another ledger or from l itself. An
// error means that nothing was promised or accepted; the knowledge in the message may be merged.
func (l *Ledger) Answer(m Message) (r Reply, err error) {
	if m.From.Roster.IsZero() {
		return Reply{}, ErrOtherCluster
	}
	if err := m.From.validate(); err != nil {
		return Reply{}, err
	}
	err = l.update(func() error {
		if err := l.merge(m.From); err != nil {
			return err
		}
		if err := l.observeRound(m.Ballot.Round); err != nil {
			return err
		}
		ok, err := l.vote(m)
		if err != nil {
			return err
		}
		k := l.known.Load()
		r = Reply{OK: ok, From: k.knowledge(), Promised: k.Promised}
		if k.Accepted != nil {
			r.Ballot = k.Accepted.Ballot
		}
		return nil
	})
	return r, err
}

// vote promises or accepts, if it may. It is called by update.
func (l *Ledger) vote(m Message) (ok bool, err error) {
	s := l.known.Load().state
	// A promise requires a ballot above all promised before, so that a proposer that restarts
	// cannot use one of its ballots for two values.
	ballot := m.Ballot.compare(s.Promised)
	if m.Base != s.Roster.Hash() || !s.Roster.Has(l.cfg.Self) || ballot < 0 || ballot == 0 && m.Next == nil {
		return false, nil
	}
	s.Promised = m.Ballot
	if m.Next != nil {
		if err := s.Roster.checkStep(*m.Next); err != nil {
			return false, err
		}
		s.Accepted = &proposal{Ballot: m.Ballot, Next: *m.Next}
		s.Learners = merge(s.Learners, m.Next.Added)
	}
	return true, l.save(s)
}
