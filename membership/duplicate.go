package membership

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// claim decides which of two processes keeps their node id, if both have the same one because they
// run on copies of one data directory. Both sides compare the same two claims, so that exactly one
// of them gives way.
type claim struct {
	// Others says how far other members rely on the process as that node: 0, hasNewcomers, hasOthers
	// or hearsOthers.
	Others int `json:"others,omitempty"`
	// Joins reports whether the process has seeds, so that it would find the cluster under a new
	// id, too.
	Joins bool `json:"joins,omitempty"`
	// Writes is how many writes the data has seen. Clients would miss them until they are merged.
	Writes uint64 `json:"writes,omitempty"`
	// Since is when the process started, in nanoseconds of its wall clock.
	Since int64 `json:"since"`
	// Origin is Hello.Origin.
	Origin uint64 `json:"origin"`
	// Invites reports whether a node of the cluster of this process was told to join the address of
	// the other process. It does not affect which of them keeps the id.
	Invites bool `json:"invites,omitempty"`
}

const (
	hasNewcomers = 1 + iota // nodes have joined it, but it can still join them as a new node
	hasOthers               // it cannot
	hearsOthers             // nor can it, and one of the members gossips with it
)

// outranks reports whether the process with claim c keeps the id, and not that with claim d.
func (c claim) outranks(d claim) bool {
	switch {
	case c.Others != d.Others:
		return c.Others > d.Others
	case c.Joins != d.Joins:
		return d.Joins
	case c.Writes != d.Writes:
		return c.Writes > d.Writes
	case c.Since != d.Since:
		return c.Since < d.Since
	}
	return c.Origin < d.Origin
}

// claim returns the claim of this process. Later claims are never lower, as long as all members are
// there. So of two processes that compare claims several times at once, only one gives way.
func (m *Membership) claim() claim {
	c := claim{Joins: m.cfg.hasSeeds(), Writes: m.cfg.Writes(), Since: m.createdAt.UnixNano(), Origin: m.cfg.Origin}
	members := m.ledger.Roster()
	if m.canChangeID() {
		if len(members.Members()) > 1 {
			c.Others = hasNewcomers
		}
		return c
	}
	c.Others = hasOthers
	if m.knowsAny(func(id string, p *peer) bool { return !p.isGone() && !p.unresponsive && members.Has(id) }) {
		c.Others = hearsOthers
	}
	return c
}

// errCopy is why a process with the id of this node is not joined.
var errCopy = errors.New("another process is running on a copy of this node's data")

// errEnding is the answer of a process that has given up its node id. Otherwise other nodes would
// take it for the node, and refuse the process that keeps the id, so that both would give way.
var errEnding = errors.New("this process is exiting and has released its node id")

// resolveDuplicate finds out which process answers with the id of this node at another address than
// its own, and which of both keeps the id. Through a router or the name of a service, a node may
// find itself. isSeed reports whether a node of this cluster was told to join that address.
func (m *Membership) resolveDuplicate(ctx context.Context, address string, isSeed bool) error {
	return m.compareClaims(ctx, address, isSeed, false)
}

// givesWayToRival reports whether this process gives way to the one at an address, which the caller
// refuses otherwise. If two nodes refused one copy each at the same time, both copies would end. If
// each was the only member of its cluster, only learners would remain, and nobody could promote
// them. A process with other members does not give way: they remain, and the other process may run
// on an old backup.
func (m *Membership) givesWayToRival(ctx context.Context, address string) bool {
	if !m.wasAlone || !m.isOnlyMember() || !m.cfg.hasSeeds() || validAddress(address) != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout/4) // the caller waits for twice as long
	defer cancel()
	_ = m.compareClaims(ctx, address, false, true)
	return m.isEnding.Load()
}

// isOnlyMember reports whether this node is a cluster of its own, apart from learners.
func (m *Membership) isOnlyMember() bool {
	r := m.ledger.Roster()
	return r.Has(m.cfg.ID) && len(r.Members()) == 1
}

// compareClaims is resolveDuplicate. With isRefused, this process does not give way to one that
// stays a cluster of its own when it is refused, see yieldID.
func (m *Membership) compareClaims(ctx context.Context, address string, isSeed, isRefused bool) error {
	m.claimLock.Lock()
	own := m.claim()
	isEnding := m.isEnding.Load()
	m.claimLock.Unlock()
	own.Invites = isSeed
	if isEnding { // others may have joined this process since it gave way
		return errCopy
	}
	a, err := m.call(ctx, m.cfg.ID, address, message{Update: &rosterUpdate{}, Claim: &own})
	if err != nil || a.Origin == m.cfg.Origin {
		return nil
	}
	other := a.Claim
	if other == nil {
		other = new(claim) // an older release never gives way, just like a process without seeds
	}
	if isRefused && !other.Joins && other.Others == 0 {
		return errCopy
	}
	m.claimLock.Lock()
	defer m.claimLock.Unlock()
	// This node may have got writes and members meanwhile, for which the other process gives way.
	if other.outranks(own) && other.outranks(m.claim()) {
		m.yieldID(address, false)
	}
	return errCopy
}

// answerClaim returns the claim of this process, for another process h with the same node id and
// the claim other. If that outranks the claim of this process, this process gives way. It returns
// errEnding if it has done so before.
func (m *Membership) answerClaim(h Hello, other claim) (*claim, error) {
	if h.ID != m.cfg.ID || h.Origin == m.cfg.Origin {
		return nil, nil
	}
	m.claimLock.Lock()
	defer m.claimLock.Unlock()
	if m.isEnding.Load() {
		return nil, errEnding
	}
	own := m.claim()
	if other.outranks(own) {
		m.yieldID(h.Address, other.Invites)
	}
	return &own, nil
}

// yieldID ends this process, because another one keeps their node id. address is that of the other
// process, if it is known. A node without seeds that is a cluster of its own ends only if a node of
// the other cluster was told to join it: people may use a copy of a data directory to try something
// out.
func (m *Membership) yieldID(address string, isInvited bool) {
	switch {
	case !isInvited && !m.cfg.hasSeeds() && m.isOnlyMember():
		m.warnOnce("another process is running on a copy of this data as a cluster member; this node remains a separate cluster unless it is started with --join", errors.New(cmp.Or(address, "reported by another node")))
	case m.canChangeID():
		// Other nodes may refuse this process, too, and do not say where the other one is.
		m.update(func() { m.idKeptAt = cmp.Or(m.idKeptAt, address) })
		m.endWith(ErrCopy)
	default:
		m.endWith(ErrDuplicateID)
	}
}

// recentStart is for how long after its start a copy can still join as a new node though others
// have joined it. When machines start at once, some may join one copy before it meets another.
const recentStart = time.Minute

// canChangeID reports whether this machine can join as a new node, because no other one relies on
// the node that it was: its data counted no other member when this process began, and none has
// joined since, or only within recentStart.
func (m *Membership) canChangeID() bool {
	r := m.ledger.Roster()
	return m.wasAlone && (!r.Has(m.cfg.ID) || len(r.Members()) == 1 || time.Since(m.startedAt) < recentStart)
}

// checkID returns an error if another live process has the id of this node, according to a member
// of a cluster that knows the id. It is called before this node merges the roster of that cluster,
// which has other members.
func (m *Membership) checkID(ctx context.Context, id, address string, k roster.Knowledge) error {
	if !k.Roster.Has(m.cfg.ID) && !slices.Contains(k.Learners, m.cfg.ID) {
		return nil
	}
	if _, err := m.call(ctx, id, address, message{Ping: true}); errors.Is(err, ErrDuplicateID) {
		return err
	}
	return nil
}
