package quorum

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/version"
)

// Level is a consistency level: the number of replicas that must take part in a request. It is a
// positive count or one of the constants below. A count above the number of members means all
// members.
type Level int

const (
	// LevelDefault requires three replicas, or fewer if fewer members are available, but always at
	// least a majority. A member is available if it is live, not lagging and, for
	// reads, synced. View.DefaultLevel can override this level.
	LevelDefault Level = 0
	// LevelOne requires one replica.
	LevelOne Level = 1
	// LevelQuorum requires a majority of the roster.
	LevelQuorum Level = -1
	// LevelAll requires all members of the roster.
	LevelAll Level = -2
)

// ErrBadLevel is wrapped by ParseLevel's errors.
var ErrBadLevel = errors.New("bad level")

const maxLevelDigits = 9

// ParseLevel parses "one", "quorum", "all" or a positive count of up to 9 decimal digits. It
// rejects the empty string, so callers use LevelDefault if no level was given.
func ParseLevel(s string) (Level, error) {
	switch s {
	case "one":
		return LevelOne, nil
	case "quorum":
		return LevelQuorum, nil
	case "all":
		return LevelAll, nil
	}
	notDigit := func(c rune) bool { return c < '0' || c > '9' }
	if len(s) <= maxLevelDigits && !slices.ContainsFunc([]rune(s), notDigit) {
		if n, err := strconv.Atoi(s); err == nil && n >= 1 {
			return Level(n), nil
		}
	}
	return 0, fmt.Errorf("%w: %.20q is not one, quorum, all or a positive integer of at most %d digits",
		ErrBadLevel, s, maxLevelDigits)
}

// String returns "default", "quorum", "all" or the count.
func (l Level) String() string {
	switch l {
	case LevelDefault:
		return "default"
	case LevelQuorum:
		return "quorum"
	case LevelAll:
		return "all"
	}
	return strconv.Itoa(int(l))
}

// AcceptsMajority reports whether any majority can meet l, in a cluster of any size.
func (l Level) AcceptsMajority() bool { return l == LevelDefault || l == LevelQuorum }

// Majority returns the size of a majority of n members. Any two majorities share a member.
func Majority(n int) int { return n/2 + 1 }

// required returns how many replicas l requires in a roster of n members, of which live are
// available.
func (l Level) required(n, live int) int {
	switch l {
	case LevelDefault:
		return max(Majority(n), min(3, n, live))
	case LevelQuorum:
		return Majority(n)
	case LevelAll:
		return max(1, n)
	}
	return max(1, min(int(l), n)) // at least one, so that an empty roster meets no level
}

// VoteState is the state of one replica in one request.
type VoteState uint8

// The states of a replica.
const (
	NotAsked   VoteState = iota // has not been sent the request
	Pending                     // is expected to reply
	Overdue                     // has not replied in time, but still may
	Acked                       // has acknowledged the request
	Superseded                  // has a newer record than it was sent; does not count as an acknowledgement
	Failed                      // returned an error or an invalid reply
)

// Result returns the result of a request that depends on a replica in state s.
func (s VoteState) Result() VoteResult {
	switch s {
	case Acked:
		return VoteWon
	case Pending:
		return VotePending
	case NotAsked, Overdue:
		return VoteStalled
	}
	return VoteLost
}

// VoteResult indicates whether a request has met its consistency level or still can.
type VoteResult uint8

// The results of a request, ordered from worst to best.
const (
	VoteLost    VoteResult = iota // the level can no longer be met
	VoteStalled                   // the level requires replicas that are overdue
	VotePending                   // the pending replicas can meet the level
	VoteWon                       // the level is met
)

// Rule decides whether enough replicas have taken part in a request. It is a plain value that
// combines a View with the requested level. Its methods identify replicas by their index in
// View.Members.
//
// During a roster change there are several rosters, and a level is met only if it is met in each of
// them. The two sides of a network partition therefore cannot both succeed, even if they disagree
// on which roster is in force (invariant I7).
type Rule struct {
	*View
	Level Level
	Read  bool
	// Lagging lists the ids of the members that LevelDefault does not count as available.
	Lagging []string
}

// EffectiveLevel returns the level that the request must meet. For LevelDefault, that is
// View.DefaultLevel.
func (q Rule) EffectiveLevel() Level {
	if q.Level == LevelDefault {
		return q.DefaultLevel
	}
	return q.Level
}

// CheckReady returns an error that wraps ErrBadLevel if the level is invalid, or ErrNotReady if
// this node cannot serve it. A node that has not joined a cluster serves only LevelOne, and a replica
// serves nothing, because it must never have the only copy of an acknowledged write.
func (q Rule) CheckReady() error {
	if q.Level < LevelAll {
		return fmt.Errorf("%w: %d", ErrBadLevel, int(q.Level))
	}
	if q.Exclusion != nil {
		return q.Exclusion
	}
	if q.Suspension != nil && q.Level != LevelOne {
		return q.Suspension
	}
	if q.Joining() && q.IsReplica() {
		return fmt.Errorf("%w: it is a replica and has not joined a cluster yet", kv.ErrNotReady)
	}
	if (q.Joining() || q.Forming) && q.Level != LevelOne {
		return fmt.Errorf("%w: it has not joined a cluster yet, and serves only level one from its local data",
			kv.ErrNotReady)
	}
	return nil
}

// CheckMajority returns an error that wraps ErrBadLevel if fewer replicas than a majority can meet
// the level.
func (q Rule) CheckMajority() error {
	for _, roster := range q.Indexes {
		if n := len(roster); q.Level.required(n, n) < Majority(n) {
			return fmt.Errorf("%w: a conditional write requires a majority, %d of %d", ErrBadLevel, Majority(n), n)
		}
	}
	return nil
}

// CanAsk reports whether member i is available for the request and counts toward its level.
func (q Rule) CanAsk(i int) bool { return i != NotFound && q.counts[i] && q.isUsable(i) }

// isUsable reports whether member i is available: it is live and, for reads, synced. This node is
// also available to itself while it is joining, and at level one if no other member is live.
func (q Rule) isUsable(i int) bool {
	if i == q.SelfIndex && (q.Joining() || q.Level == LevelOne && q.Alone) {
		return true
	}
	m := &q.Members[i]
	return m.Live && (m.Synced || !q.Read)
}

// IsLagging reports whether member i is in q.Lagging.
func (q Rule) IsLagging(i int) bool { return slices.Contains(q.Lagging, q.Members[i].ID) }

// CanReadSelf reports whether this node's own record can take part in a read. On a synced replica it can,
// although it counts toward no level.
func (q Rule) CanReadSelf() bool { return q.CanAsk(q.SelfIndex) || q.UsesOwnCopy() }

// UsesOwnCopy reports whether this node is a replica that may read its own records. After a restart it may
// have been removed without knowing, so until it is synced they serve only LevelOne, and only if no member can.
func (q Rule) UsesOwnCopy() bool { return q.IsSyncedReplica || q.isStranded && q.Level == LevelOne }

// Evaluate returns the result of a request, which is the worst of its results in all rosters. A
// read at LevelOne on a synced replica needs no member, unless the replica's own store fails it.
func (q Rule) Evaluate(stateOf func(i int) VoteState) VoteResult {
	if q.UsesOwnCopy() && q.Read && q.Level == LevelOne {
		if own := stateOf(q.SelfIndex).Result(); own >= VotePending {
			return max(own, q.evaluateRosters(stateOf))
		}
	}
	return q.evaluateRosters(stateOf)
}

func (q Rule) evaluateRosters(stateOf func(i int) VoteState) VoteResult {
	worst := VoteWon
	for _, roster := range q.Indexes {
		worst = min(worst, q.Tally(roster, stateOf).Result())
	}
	return worst
}

// Tally counts the replicas of one roster by state. roster is an element of q.Indexes.
func (q Rule) Tally(roster []int, stateOf func(i int) VoteState) Tally {
	t := Tally{Known: len(roster)}
	available := 0
	for _, i := range roster {
		if i == NotFound {
			continue
		}
		state := stateOf(i)
		switch state {
		case Acked:
			t.Acks++
		case Pending:
			t.pending++
		case Overdue:
			t.overdue++
		}
		if q.isUsable(i) {
			t.Alive++
			// A member that became live after a write was sent never receives that write, so it
			// must not raise the write's default level. A read can still query that member.
			if state != Failed && state != Overdue && (q.Read || state != NotAsked) && !q.IsLagging(i) {
				available++
			}
		}
	}
	t.Need = q.EffectiveLevel().required(len(roster), available)
	return t
}

// Tally holds the counts of one roster for one request: its size (Known), the available members
// (Alive), the acknowledgements that the level requires (Need), and the replicas in each state.
type Tally struct {
	Known, Alive, Need     int
	Acks, pending, overdue int
}

// Result returns the result of the request within this roster.
func (t Tally) Result() VoteResult {
	switch {
	case t.Acks >= t.Need:
		return VoteWon
	case t.Acks+t.pending >= t.Need:
		return VotePending
	case t.Acks+t.pending+t.overdue >= t.Need:
		return VoteStalled
	}
	return VoteLost
}

// CommittedVersion returns the version that a majority of each roster has, if there is one. No
// majority can then have a newer version, whatever the remaining replicas have.
func (q Rule) CommittedVersion(versionOf func(i int) (v version.Version, known bool)) (version.Version, bool) {
	for _, i := range q.Indexes[0] {
		if i == NotFound {
			continue
		}
		v, known := versionOf(i)
		hasSame := func(j int) bool {
			other, known := versionOf(j)
			return known && other == v
		}
		if known && q.HasMajority(hasSame) {
			return v, true
		}
	}
	return version.Version{}, false
}
