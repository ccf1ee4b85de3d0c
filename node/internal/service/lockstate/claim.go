package lockstate

import (
	"bytes"
	"cmp"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const (
	// MaxWait is the longest wait of one request.
	MaxWait = time.Hour
	// Precedence is how long a client without a place in the list leaves a free lock to waiters, and
	// how long nodes leave it to direct clients.
	Precedence = 250 * time.Millisecond
	// turnTime is how long a free lock is left to each node that is listed earlier.
	turnTime = 500 * time.Millisecond
	// maxListed and maxListedHost keep the list at about 1 KiB.
	maxListed     = 7
	maxListedHost = 40
	// maxAttempt is the size in bytes above which ParseAttempt does not examine a value.
	maxAttempt = 8 << 10
	// minNodeRenewals is the lowest count of a holder that a node has granted the lock to. Direct
	// clients start at 0. Such counts keep their number of digits, which matters on a full disk, and
	// fit into the int of a 32-bit client.
	minNodeRenewals = 1_000_000_000
)

// Heartbeat returns how often a node reports to a client that waits for h, which may be nil. The
// client can then leave a frozen node before the TTL of h has passed.
func Heartbeat(h *Holder) time.Duration {
	if h == nil {
		return time.Second / 4
	}
	return min(max(time.Duration(h.TTL), time.Second)/4, 4*time.Second)
}

// Observation is a node's knowledge of a single-holder lock. The zero value has seen nothing.
type Observation struct {
	state State
	since time.Time // when the slot was first seen in this state
	// followsDirect is set if the current or most recent holder may be a direct client.
	followsDirect bool
	witness       Witness
}

// Holder returns the holder in the last observed state, or nil. It must not be modified.
func (o Observation) Holder() *Holder { return o.state.Holder }

// IsRevoked reports whether the lock is not free because its key was deleted while it had a holder.
func (o Observation) IsRevoked() bool {
	_, mustWait := o.witness.FreeAt()
	return mustWait
}

// IsListed reports whether the last observed state has an entry of the node.
func (o Observation) IsListed(node string) bool {
	return slices.ContainsFunc(o.state.Waiting, Claim{Node: node}.isOwnEntry)
}

// IsCurrent reports whether s differs from the last observed state at most in its hints.
func (o Observation) IsCurrent(s State) bool {
	if s.IsMissing || o.state.IsMissing { // the token of a missing key is only the time of the read
		return s.IsMissing == o.state.IsMissing
	}
	return s.Token == o.state.Token && IsSameRenewal(s.Holder, o.state.Holder)
}

// After returns o after it has seen s, which must not be modified while the result is in use.
func (o Observation) After(s State) Observation {
	if !o.IsCurrent(s) {
		o.since = time.Now()
	}
	if s.Holder != nil {
		o.followsDirect = s.Holder.Renewals < minNodeRenewals
	} else if o.state.Token != 0 && o.state.Token != s.Token { // a whole turn went unobserved
		o.followsDirect = true
	}
	o.state = s
	o.witness = o.witness.After(&s)
	return o
}

// Compact returns o with only the fields that are needed to replace its holder.
func (o Observation) Compact() Observation {
	o.state.Waiting = nil
	if h := o.state.Holder; h != nil {
		o.state.Holder = &Holder{ID: h.ID, TTL: h.TTL, Renewals: h.Renewals}
	}
	return o
}

// IsSameRenewal reports whether a and b have the same ID and count of renewals, or are both nil.
func IsSameRenewal(a, b *Holder) bool {
	return a == b || a != nil && b != nil && a.ID == b.ID && a.Renewals == b.Renewals
}

// Claim is the attempt of a node to acquire a single-holder lock for a client.
type Claim struct {
	// Client is the future holder. Its Since is the time of its arrival, in cluster time.
	Client Holder
	// Deadline is the end of the client's wait. After a further Precedence, other waiters are ignored.
	Deadline time.Time
	// Node is the ID of the node.
	Node string
	// IsFirst is set if Client is the node's first waiter. Next is the first of its other waiters, or nil.
	IsFirst bool
	Next    *Holder
	// MaxValue is the size limit for the value in bytes.
	MaxValue int64
}

// Outcome is the effect of a Claim.
type Outcome int

// The outcomes of a Claim.
const (
	Unchanged Outcome = iota
	Listed            // only the hints have changed
	Granted
	Repeated // the client already had the lock, which was renewed
)

// Apply changes s, given the earlier observations o. Unless the client has the lock, retryAt is the
// time at which it gets the lock if s stays the same.
func (c Claim) Apply(s *State, o Observation) (outcome Outcome, retryAt time.Time) {
	if s.Renew(c.Client.ID) {
		return Repeated, retryAt
	}
	if freeAt, mustWait := o.witness.After(s).FreeAt(); mustWait {
		return Unchanged, freeAt
	}
	stored := *s
	rank := len(s.Waiting)
	if c.IsFirst {
		if len(s.Waiting) == 0 && o.IsListed(c.Node) {
			s.Waiting = o.state.Waiting // a direct client has cleared the list
		}
		rank = c.list(s, &c.Client)
	}
	o = o.After(stored)
	freeAt := o.since
	if s.Holder != nil {
		freeAt = freeAt.Add(time.Duration(s.Holder.TTL))
	}
	delay := time.Duration(rank) * turnTime
	isOwnClient := func(h Holder) bool { return h.Renewals == fingerprint(c.Client.ID) }
	if i := slices.IndexFunc(s.Waiting[:rank], isOwnClient); i >= 0 { // the client has come from that node
		delay = time.Duration(i) * turnTime
	}
	if s.Awaited && !(o.followsDirect && c.IsFirst) {
		delay += Precedence
	}
	retryAt = freeAt.Add(max(0, min(delay, c.Deadline.Add(Precedence).Sub(freeAt))))

	if !time.Now().Before(retryAt) {
		c.Client.Renewals = minNodeRenewals + rand.N(minNodeRenewals/2)
		s.Grant(&s.Place, c.Client)
		s.Awaited = false
		s.Waiting = s.Waiting[rank:]
		c.list(s, c.Next)
		return Granted, retryAt
	}
	if slices.EqualFunc(s.Waiting, stored.Waiting, func(a, b Holder) bool { return compareEntries(a, b) == 0 }) {
		return Unchanged, retryAt
	}
	// This keeps a direct holder from taking the lock again as soon as it has released it.
	s.Awaited = s.Awaited || s.Holder != nil && o.followsDirect
	return Listed, retryAt
}

// Withdraw removes the node's entry from s unless it has another waiter, and reports whether s has changed.
func (c Claim) Withdraw(s *State) bool {
	if c.Next != nil || !slices.ContainsFunc(s.Waiting, c.isOwnEntry) {
		return false
	}
	c.list(s, nil)
	return true
}

// list replaces the node's entry by one for first, which may be nil, and returns the number of
// entries ahead of it. The latest entries are dropped if the list is too long.
func (c Claim) list(s *State, first *Holder) (rank int) {
	entries := slices.DeleteFunc(slices.Clone(s.Waiting), c.isOwnEntry)
	if first != nil {
		host := first.Host[:min(len(first.Host), maxListedHost)]
		entry := Holder{ID: c.Node, Host: host, PID: first.PID, Since: first.Since, Renewals: fingerprint(first.ID)}
		rank, _ = slices.BinarySearchFunc(entries, entry, compareEntries)
		entries = slices.Insert(entries, rank, entry)
	}
	s.Waiting = entries[:min(len(entries), maxListed, int(c.MaxValue>>10))]
	return min(rank, len(s.Waiting))
}

func (c Claim) isOwnEntry(h Holder) bool { return h.ID == c.Node }

// fingerprint identifies the client of an entry, in the field Renewals, which a waiter does not need.
func fingerprint(id string) int { return int(crc32.ChecksumIEEE([]byte(id)) >> 1) }

func compareEntries(a, b Holder) int {
	return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.ID, b.ID))
}

// ParseAttempt parses a value with which a direct client has tried to acquire or await a single-holder
// lock. It accepts only the exact output of Encode, so that no other JSON is mistaken for one.
func ParseAttempt(text []byte) (s State, ok bool) {
	if len(text) > maxAttempt || !bytes.HasPrefix(text, []byte(`{"token":`)) {
		return s, false
	}
	s, err := ParseFor(1, text)
	return s, err == nil && s.Holder != nil && s.encodesTo(text)
}

// Await sets Awaited on behalf of the direct client whose attempt has failed, if a node may have been
// faster. It reports whether s has changed.
func (s *State) Await(attempt State) bool {
	if s.IsMissing || s.Awaited || s.Holder != nil && s.Holder.Renewals < minNodeRenewals {
		return false
	}
	s.Awaited = attempt.Awaited || attempt.Holder.Renewals == 0 // otherwise it was a renewal
	return s.Awaited
}
