package roster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// Ballot orders the attempts to decide the successor of a base. The zero Ballot is lower than all
// others.
type Ballot struct {
	Round uint64 `json:"round"`
	Node  string `json:"node"` // the proposer; makes ballots distinct
}

func (b Ballot) compare(c Ballot) int {
	return cmp.Or(cmp.Compare(b.Round, c.Round), cmp.Compare(b.Node, c.Node))
}

// proposal is a successor of the roster in force, and the ballot under which it was accepted.
type proposal struct {
	Ballot Ballot `json:"ballot"`
	Next   Roster `json:"next"`
}

// state is the durable state of a ledger.
type state struct {
	// Roster is the roster in force.
	Roster Roster `json:"roster"`
	// Learners are the enrolled nodes that Roster has neither added nor removed, in ascending
	// order. Invariant: every node in Accepted.Next is either in Roster or in Learners.
	Learners []string `json:"learners,omitempty"`
	// Promised and Accepted are this node's Paxos acceptor state for the successor of Roster.
	Promised Ballot    `json:"promised"`
	Accepted *proposal `json:"accepted,omitempty"`
}

// Knowledge is the state that ledgers exchange. It consists of the roster in force, the successor
// that the sender has accepted, if any, and the learners. Learners is in ascending order, and has
// no node that Roster has added or removed. It includes any node that the accepted successor adds.
type Knowledge struct {
	Roster   Roster   `json:"roster"`
	Accepted *Roster  `json:"accepted,omitempty"`
	Learners []string `json:"learners,omitempty"`
}

// HasEnrolled reports whether a node is a member or learner.
func (k Knowledge) HasEnrolled(id string) bool { return k.Roster.Has(id) || contains(k.Learners, id) }

// ErrOtherCluster is returned by Merge, Answer and Enroll if their arguments belong to another
// cluster.
var ErrOtherCluster = errors.New("roster belongs to another cluster")

// ErrMoved is returned by Join if the roster has changed since the decision to join.
var ErrMoved = errors.New("roster was changed concurrently")

// ErrNotEnrolled is returned by Merge and Answer if learners could not be saved. The error also
// wraps that of Config.Save. Everything else has been merged.
var ErrNotEnrolled = errors.New("learners not enrolled")

// Ledger is one node's durable copy of the roster, and its Paxos proposer and acceptor. It is safe
// for concurrent use. Read-only methods never block on the disk.
type Ledger struct {
	cfg Config

	known atomic.Pointer[snapshot]

	mu sync.Mutex // held while known is saved and replaced
	// enrolling holds the nodes that blocked calls want to enroll. The next save includes them all,
	// so that a mass join does not need one disk write per call.
	enrolling enrollmentQueue
	// round is the highest round observed. It is only a hint for the next ballot, so it need not be
	// durable.
	round atomic.Uint64
}

// enrollmentQueue collects the nodes that are waiting to be enrolled in one cluster.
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

// snapshot is the state of a ledger at one moment. It is immutable.
type snapshot struct {
	state
	// version counts the changes since Open.
	version uint64
	// proposed holds the successors of the roster in force that other nodes have accepted. It need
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
	// Changed is called after every change to the ledger, without a lock, before the method that
	// made the change returns. It may be nil.
	Changed func()
	// BeforeRemoval is called when this node has found that a majority has accepted next, which removes it. A
	// removed node no longer votes, so it saves next only once BeforeRemoval reports that a member has it. It may
	// be nil.
	BeforeRemoval func(ctx context.Context, next Roster) (isKnown bool)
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

// update calls f with l.mu held, and then calls Config.Changed if f has changed the ledger.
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

// Changes returns the number of changes to l since Open. Callers may cache the results of the other
// read-only methods while it stays the same.
func (l *Ledger) Changes() uint64 { return l.known.Load().version }

// Rosters returns the roster in force, followed by its proposed successors. One of those may
// already be in force without this node's knowledge, so a quorum needs a majority in each. The
// result is empty if this node is in no cluster yet.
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

// Pending reports whether this node knows of a proposed change, but not its outcome.
func (l *Ledger) Pending() bool { return len(l.Rosters()) > 1 }

// Stamp returns a short fingerprint of the ledger's Knowledge. It is cached, because every request
// between nodes includes it.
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

// Knowledge returns the durable state that l sends to other ledgers.
func (l *Ledger) Knowledge() Knowledge { return l.known.Load().knowledge() }

func (s state) knowledge() Knowledge {
	k := Knowledge{Roster: s.Roster, Learners: s.Learners}
	if s.Accepted != nil {
		k.Accepted = &s.Accepted.Next
	}
	return k
}

// Enroll durably and atomically records nodes of the given cluster as learners. It skips nodes that
// are already learners or members. It returns ErrOtherCluster if this node is in another cluster.
// It returns ErrBadChange if this node is in no cluster, or if an id is invalid or was removed.
// After either error, no node was enrolled.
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

// hasEnrolled reports whether each id is a learner, a member or a removed node.
func (s state) hasEnrolled(ids []string) bool {
	return !slices.ContainsFunc(ids, func(id string) bool {
		return !contains(s.Learners, id) && !contains(s.Roster.Added, id) && !contains(s.Roster.Removed, id)
	})
}

// enroll saves as learners the ids that the roster in force does not mention. The caller holds
// l.mu.
func (l *Ledger) enroll(ids []string) error {
	s := l.known.Load().state
	if s.hasEnrolled(ids) {
		return nil
	}
	s.Learners = merge(s.Learners, ids)
	return l.save(s)
}

// Join moves this node to another cluster, whose roster is next. The node has either bootstrapped
// that cluster or becomes a learner in it. before is the roster on which the caller based its
// decision. Join does nothing and returns ErrMoved if before is no longer in force, or if this node
// has accepted a change to it.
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

// Force applies c without consensus, for an operator whose cluster has lost its majority. If two
// ledgers force out each other's members, they merge into a roster without members, in which no
// quorum is possible.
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

// Merge durably merges the knowledge of another ledger. It returns ErrOtherCluster and merges
// nothing if that ledger belongs to another cluster, or if l is in no cluster yet.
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
		return nil // the common case, which must not block on a concurrent save
	}
	l.enrolling.add(k.Roster.Cluster, k.learners())
	return l.update(func() error { return l.merge(k) })
}

// learners returns the nodes that a ledger must enroll when it merges k.
func (k Knowledge) learners() []string {
	if k.Accepted == nil {
		return k.Learners
	}
	return merge(k.Learners, k.Accepted.Added)
}

// contains reports whether merging other would change nothing. other must be from the same cluster.
func (k *snapshot) contains(other Knowledge) bool {
	if !k.Roster.Contains(other.Roster) || !k.hasEnrolled(other.learners()) {
		return false
	}
	if other.Accepted == nil || !other.Roster.Equal(k.Roster) {
		return true
	}
	return slices.ContainsFunc(k.proposed, other.Accepted.Equal)
}

// merge implements Merge. The caller holds l.mu.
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
	// Enroll last, because a node with a failing disk must still compute quorums in all rosters
	// that it knows of.
	if err := l.enroll(k.learners()); err != nil {
		return fmt.Errorf("%w: %w", ErrNotEnrolled, err)
	}
	return nil
}

// recordProposal records that another node has accepted next as the successor of base. The caller
// holds l.mu.
func (l *Ledger) recordProposal(base, next Roster) {
	now := l.known.Load()
	if !base.Equal(now.Roster) || slices.ContainsFunc(now.proposed, next.Equal) {
		return
	}
	l.known.Store(&snapshot{
		state:    now.state,
		version:  now.version + 1,
		proposed: append(slices.Clip(now.proposed), next),
	})
}

// save adds the queued learners to s, makes s durable, and then publishes it. The caller holds
// l.mu.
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

// Message is a Paxos prepare or accept request from one ledger to another.
type Message struct {
	// From is the sender's knowledge. The receiver merges it first.
	From Knowledge `json:"from"`
	// Base is the hash of the roster whose successor is being decided.
	Base   string `json:"base"`
	Ballot Ballot `json:"ballot"`
	// Next is the roster to accept. It is nil in a prepare request.
	Next *Roster `json:"next,omitempty"`
	// Want is set in a prepare request, and is the change that the sender intends to propose. The
	// receiving node may reject the request before its ledger sees it, for example if the change
	// removes a live member.
	Want Change `json:"want"`
}

// Reply is the response to a Message.
type Reply struct {
	// OK reports that the ledger has promised or accepted.
	OK bool `json:"ok"`
	// From is the knowledge of the replying ledger. If OK is set, its roster is the requested base.
	// Otherwise a different base may be the reason for the rejection.
	From Knowledge `json:"from"`
	// Promised is the highest ballot that the replying ledger has promised.
	Promised Ballot `json:"promised"`
	// Ballot is the ballot under which that ledger accepted From.Accepted.
	Ballot Ballot `json:"ballot"`
}

// Answer runs the Paxos acceptor for a message from another ledger or from l itself. An error means
// that nothing was promised or accepted, although m.From may have been merged.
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

// vote durably promises or accepts if Paxos allows it, and reports whether it did. The caller holds
// l.mu.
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
