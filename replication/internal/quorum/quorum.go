package quorum

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/version"
)

// Level is how many replicas must take part in a request: a count of 1 or more, or one of the
// constants. A count above the number of members means all of them.
type Level int

const (
	// LevelDefault is 3 (the majority from six members on), lowered to the number of members
	// that are live, for reads live and synced, but never below the majority. View.DefaultLevel can
	// replace it.
	LevelDefault Level = 0
	// LevelOne is one replica.
	LevelOne Level = 1
	// LevelQuorum is the majority of the members that should exist.
	LevelQuorum Level = -1
	// LevelAll is all the members that should exist.
	LevelAll Level = -2
)

// ErrBadLevel is wrapped by ParseLevel's errors.
var ErrBadLevel = errors.New("bad level")

const maxLevelDigits = 9

// ParseLevel reads "one", "quorum", "all", or a count of at least 1 in up to 9 decimal digits.
// Nothing else is a level, not even the empty string: without a level, use LevelDefault.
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

// Majority returns how many of n members are a majority: any two majorities share a member.
func Majority(n int) int { return n/2 + 1 }

// needOf returns how many of n members must take part, of which live can.
func (l Level) needOf(n, live int) int {
	switch l {
	case LevelDefault:
		return max(Majority(n), min(3, n, live))
	case LevelQuorum:
		return Majority(n)
	case LevelAll:
		return max(1, n)
	}
	return max(1, min(int(l), n)) // no request passes in a roster without members
}

// VoteState is how far one replica has answered one request.
type VoteState uint8

const (
	NotAsked   VoteState = iota // was not asked, so it cannot have answered
	Pending                     // was asked and is expected to answer
	Silent                      // was asked and has not answered in time, but still may
	Acked                       // took part
	Superseded                  // has something newer than it was sent, which is no acknowledgement
	Failed                      // will not take part: an error, or an answer that makes no sense
)

// Result returns the result of a request that needs this replica.
func (s VoteState) Result() VoteResult {
	switch s {
	case Acked:
		return VoteWon
	case Pending:
		return VotePending
	case NotAsked, Silent:
		return VoteStalled
	}
	return VoteLost
}

// VoteResult is whether a request has met its level or still can, from worst to best.
type VoteResult uint8

const (
	VoteLost    VoteResult = iota // the level cannot be met any more
	VoteStalled                   // the level needs replicas that are silent
	VotePending                   // replicas that are expected to answer can meet the level
	VoteWon                       // the level is met
)

// Rule decides when enough replicas took part in a request. It is a pure value: a view of the
// members, and the level that was asked for. Replicas are indexes of View.Members.
//
// While a change of the roster is under way there are several rosters, and a level is met only if
// it is met in each of them. So two sides of a split cannot both pass, even if they take different
// rosters for the one in force (invariant I7).
type Rule struct {
	*View
	Level Level
	Read  bool
}

// EffectiveLevel returns the level that the request must meet, which is View.DefaultLevel if it names
// none.
func (q Rule) EffectiveLevel() Level {
	if q.Level == LevelDefault {
		return q.DefaultLevel
	}
	return q.Level
}

// CheckReady returns nil, or an error that wraps ErrBadLevel, or ErrNotReady: a node that has not
// joined a cluster serves level one alone.
func (q Rule) CheckReady() error {
	if q.Level < LevelAll {
		return fmt.Errorf("%w: %d", ErrBadLevel, int(q.Level))
	}
	if q.Joining() && q.Level != LevelOne {
		return fmt.Errorf("%w: it has not joined a cluster yet, and serves only level one from its local data", kv.ErrNotReady)
	}
	return nil
}

// CheckMajority returns nil, or an error that wraps ErrBadLevel if less than a majority can meet
// the level.
func (q Rule) CheckMajority() error {
	for _, roster := range q.Indexes {
		if n := len(roster); q.Level.needOf(n, n) < Majority(n) {
			return fmt.Errorf("%w: a conditional write requires a majority, %d of %d", ErrBadLevel, Majority(n), n)
		}
	}
	return nil
}

// CanAsk reports whether member i can be asked, and its answer counts.
func (q Rule) CanAsk(i int) bool { return i != NotFound && q.counts[i] && q.isUsable(i) }

// isUsable reports whether member i can be asked: it is live, and for reads synced. This node can
// always ask itself while it is joining, and at level one if no other member is live.
func (q Rule) isUsable(i int) bool {
	if i == q.SelfIndex && (q.Joining() || q.Level == LevelOne && q.Alone) {
		return true
	}
	m := &q.Members[i]
	return m.Live && (m.Synced || !q.Read)
}

// Evaluate returns the result of a request: that of the roster where it is worst.
func (q Rule) Evaluate(stateOf func(i int) VoteState) VoteResult {
	worst := VoteWon
	for _, roster := range q.Indexes {
		worst = min(worst, q.Tally(roster, stateOf).Result())
	}
	return worst
}

// Tally counts the states of the replicas in one of q.Indexes.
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
		case Silent:
			t.silent++
		}
		if q.isUsable(i) {
			t.Alive++
			// A member that became live after a write was sent is never sent that write, which must
			// not fail for lack of it. A read can still ask that member.
			if state != Failed && state != Silent && (q.Read || state != NotAsked) {
				available++
			}
		}
	}
	t.Need = q.EffectiveLevel().needOf(len(roster), available)
	return t
}

// Tally is the number of replicas of one roster in each state that matters, and how many are
// needed.
type Tally struct {
	Known, Alive, Need    int
	Acks, pending, silent int
}

// Result returns the result of the request within this roster.
func (t Tally) Result() VoteResult {
	switch {
	case t.Acks >= t.Need:
		return VoteWon
	case t.Acks+t.pending >= t.Need:
		return VotePending
	case t.Acks+t.pending+t.silent >= t.Need:
		return VoteStalled
	}
	return VoteLost
}

// CommittedVersion returns the version that a majority of each roster has, and whether there is
// one. Then no majority can have anything newer, whatever the replicas have that did not answer.
func (q Rule) CommittedVersion(versionOf func(i int) (v version.Version, known bool)) (version.Version, bool) {
	for _, i := range q.Indexes[0] {
		if i == NotFound {
			continue
		}
		v, known := versionOf(i)
		if known && q.HasMajority(func(i int) bool { other, known := versionOf(i); return known && other == v }) {
			return v, true
		}
	}
	return version.Version{}, false
}
