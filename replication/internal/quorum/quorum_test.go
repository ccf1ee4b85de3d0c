package quorum

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/version"
)

// A picture has one character per replica; the replicas are called a, b, c, ... in order.
//
//   - acknowledged        ? asked, expected to answer     ~ asked and overdue
//     < superseded          ! failed, though live           - live, not asked
//     . not live            n live, not synced
func picture(level Level, read bool, replicas string, rosters ...string) (Rule, func(id string) VoteState) {
	view := View{Self: "a"}
	var everybody []string
	for i, c := range replicas {
		id := string(rune('a' + i))
		everybody = append(everybody, id)
		view.Members = append(view.Members, Member{ID: id, Name: "node-" + id, Live: c != '.', Synced: c != 'n'})
	}
	for _, roster := range rosters {
		view.Rosters = append(view.Rosters, strings.Split(roster, ""))
	}
	if len(rosters) == 0 {
		view.Rosters = [][]string{everybody}
	}
	states := map[byte]VoteState{'+': Acked, '?': Pending, '~': Overdue, '<': Superseded, '!': Failed}
	return Rule{View: NewView(view, nil), Level: level, Read: read}, func(id string) VoteState {
		if i := int(id[0] - 'a'); i < len(replicas) {
			return states[replicas[i]]
		}
		return NotAsked
	}
}

// byPlace adapts a function of member ids to member indexes.
func (q Rule) byPlace(of func(id string) VoteState) func(place int) VoteState {
	return func(place int) VoteState { return of(q.View.Members[place].ID) }
}

func TestEvaluateDecidesVotes(t *testing.T) {
	for _, row := range []struct {
		level    Level
		replicas string
		rosters  []string
		want     VoteResult
	}{
		{LevelOne, "+??", nil, VoteWon},
		{LevelOne, "???", nil, VotePending},
		{LevelOne, "!!~", nil, VoteStalled},
		{LevelOne, "!!<", nil, VoteLost},

		{LevelQuorum, "++?", nil, VoteWon},
		{LevelQuorum, "+?.", nil, VotePending},
		{LevelQuorum, "+~.", nil, VoteStalled},
		{LevelQuorum, "+..", nil, VoteLost},
		{LevelQuorum, "+<!", nil, VoteLost},
		{LevelQuorum, "++...", nil, VoteLost},
		{LevelQuorum, "+++...", nil, VoteLost},

		{LevelAll, "+++", nil, VoteWon},
		{LevelAll, "++?", nil, VotePending},
		{LevelAll, "++.", nil, VoteLost},
		{4, "+++", nil, VoteWon},
		{4, "++?", nil, VotePending},
		{4, "+++..", nil, VoteLost},

		// The level needs three of three. An unavailable member lowers that to two.
		{LevelDefault, "+++", nil, VoteWon},
		{LevelDefault, "++?", nil, VotePending},
		{LevelDefault, "++.", nil, VoteWon},
		{LevelDefault, "++!", nil, VoteWon},
		{LevelDefault, "++~", nil, VoteWon},
		{LevelDefault, "+?~", nil, VotePending},
		{LevelDefault, "++<", nil, VoteLost},    // it lives, so it is not lowered
		{LevelDefault, "+..", nil, VoteLost},    // never below the majority
		{LevelDefault, "+~~", nil, VoteStalled}, // but waited for, as any level
		{LevelDefault, "+", nil, VoteWon},
		{LevelDefault, "+.", nil, VoteLost},
		{LevelDefault, "+++????", nil, VotePending}, // from six on, the majority: four of seven
		{LevelDefault, "++++???", nil, VoteWon},
		{LevelDefault, "++++...", nil, VoteWon},
		{LevelDefault, "+++--", nil, VoteWon},

		// An empty roster, left by members that forcibly removed each other, meets no level.
		{LevelOne, "-", []string{""}, VoteLost},
		{LevelAll, "-", []string{""}, VoteLost},
		{4, "-", []string{""}, VoteLost},
		{LevelDefault, "-", []string{""}, VoteLost},

		// Learners count for nothing, even if they alone acknowledge.
		{LevelQuorum, "?.++", []string{"ab"}, VoteLost},
		{LevelOne, "?.++", []string{"ab"}, VotePending},

		// While a roster changes a level must be met in the old one and in the new one.
		{LevelQuorum, "++??", []string{"abc", "abcd"}, VotePending},
		{LevelQuorum, "+++?", []string{"abc", "abcd"}, VoteWon},
		{LevelQuorum, "++?+", []string{"abc", "abcd"}, VoteWon},
		{LevelQuorum, "++...", []string{"abc", "cde"}, VoteLost},
		{LevelOne, "+???", []string{"abc", "d"}, VotePending},
		{LevelDefault, "+++-", []string{"abc", "abcd"}, VoteWon},
		{LevelDefault, "++.-", []string{"abc", "abcd"}, VoteLost},
		{LevelAll, "+++", []string{"abc", "abcd"}, VoteLost}, // d turned up later
	} {
		q, of := picture(row.level, false, row.replicas, row.rosters...)
		if got := q.Evaluate(q.byPlace(of)); got != row.want {
			t.Errorf("%s of %s in %v: got result %d, want %d", row.level, row.replicas, row.rosters, got, row.want)
		}
	}
}

func TestDefaultReadsCountOnlySyncedMembers(t *testing.T) {
	for _, row := range []struct {
		replicas string
		want     int
	}{{"---", 3}, {"--n", 2}, {"-nn", 2}, {"--.", 2}, {"-----", 3}, {"--nnn", 3}, {"-------", 4}} {
		q, of := picture(LevelDefault, true, row.replicas)
		if got := q.Tally(q.Indexes[0], q.byPlace(of)); got.Need != row.want {
			t.Errorf("need of %s: got %d, want %d", row.replicas, got.Need, row.want)
		}
	}
}

// A node that restarts while all peers are down cannot verify its data, so it is not synced. It
// still serves reads at level one.
func TestIsolatedUnsyncedMemberReadsOnlyAtLevelOne(t *testing.T) {
	for _, row := range []struct {
		level    Level
		replicas string
		rosters  []string
		want     VoteResult
	}{
		{LevelOne, "n..", nil, VotePending},
		{LevelOne, "nn.", nil, VoteLost}, // the other node is about to report
		{LevelQuorum, "n..", nil, VoteLost},
		{LevelDefault, "n..", nil, VoteLost},
		{LevelOne, "n--", []string{"bc"}, VotePending}, // a learner asks the others
		{LevelOne, "n..", []string{"bc"}, VoteLost},
		{LevelOne, "n-..", []string{"acd"}, VotePending}, // learners are not queried
	} {
		q, _ := picture(row.level, true, row.replicas, row.rosters...)
		of := func(place int) VoteState {
			if q.isUsable(place) {
				return Pending
			}
			return NotAsked
		}
		if got := q.Evaluate(of); got != row.want {
			t.Errorf("%s of %s in %v: got result %d, want %d", row.level, row.replicas, row.rosters, got, row.want)
		}
	}
}

// dumbNeed is a literal implementation of the documented levels.
func dumbNeed(level Level, n, live int) int {
	majority := 0
	for 2*majority <= n {
		majority++
	}
	switch {
	case level == LevelQuorum:
		return majority
	case n == 0:
		return 1
	case level == LevelAll:
		return n
	case level >= 1 && int(level) > n:
		return n
	case level >= 1:
		return int(level)
	}
	need := min(n, 3)
	if need < majority {
		need = majority
	}
	for need > live && need > majority {
		need--
	}
	return need
}

// dumbOutlook computes the result by assuming that the outstanding replicas respond.
func dumbOutlook(q Rule, of func(id string) VoteState) VoteResult {
	passes := func(counting ...VoteState) bool {
		for _, roster := range q.View.Rosters {
			live, acks := 0, 0
			for _, id := range roster {
				for _, m := range q.View.Members {
					bad := of(id) == Failed || of(id) == Overdue || of(id) == NotAsked && !q.Read
					if m.ID == id && m.Live && !bad && (m.Synced || !q.Read) {
						live++
					}
				}
				if slices.Contains(counting, of(id)) {
					acks++
				}
			}
			if acks < dumbNeed(q.Level, len(roster), live) {
				return false
			}
		}
		return true
	}
	switch {
	case passes(Acked):
		return VoteWon
	case passes(Acked, Pending):
		return VotePending
	case passes(Acked, Pending, Overdue):
		return VoteStalled
	}
	return VoteLost
}

func drawPicture(t *rapid.T) (Rule, func(id string) VoteState, string) {
	replicas := rapid.StringOfN(rapid.RuneFrom([]rune("+?~<!-.n")), 1, 9, -1).Draw(t, "replicas")
	level := rapid.Custom(func(t *rapid.T) Level { return Level(rapid.IntRange(-2, 10).Draw(t, "level")) }).Draw(t, "level")
	rosters := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) string {
		members := rapid.SliceOfNDistinct(rapid.RuneFrom([]rune("abcdefghij")), 1, 9, rapid.ID[rune]).Draw(t, "members")
		slices.Sort(members)
		return string(members)
	}), 1, 3).Draw(t, "rosters")
	q, of := picture(level, rapid.Bool().Draw(t, "read"), replicas, rosters...)
	return q, of, fmt.Sprintf("%s of %s in %v, read %v", level, replicas, rosters, q.Read)
}

func TestEvaluateMatchesAReferenceImplementation(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q, of, text := drawPicture(t)
		if got, want := q.Evaluate(q.byPlace(of)), dumbOutlook(q, of); got != want {
			t.Fatalf("%s: got result %d, want %d", text, got, want)
		}
	})
}

// Invariant I7: any two sets of replicas that meet a level overlap, whichever members each side
// considers live, and whichever of two possible rosters it considers in force.
func TestQuorumsOverlapAcrossAPartition(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q, _, _ := drawPicture(t)
		q.Level = rapid.SampledFrom([]Level{LevelDefault, LevelQuorum, LevelAll}).Draw(t, "level")
		left := rapid.SliceOf(rapid.StringMatching("[a-j]")).Draw(t, "left")
		here := func(id string) VoteState {
			if slices.Contains(left, id) {
				return Acked
			}
			return Failed
		}
		there := func(id string) VoteState { return Acked - here(id) + Failed }
		thereView := View{Self: "a", Rosters: [][]string{rapid.SampledFrom(q.View.Rosters).Draw(t, "roster there")}}
		hereView := View{Self: "a", Rosters: q.View.Rosters}
		for id := range strings.SplitSeq("abcdefghij", "") {
			m, _ := q.View.Member(id) // an unknown member counts as not live
			m.ID = id
			hereView.Members = append(hereView.Members, m)
			thereView.Members = append(thereView.Members, Member{ID: id})
		}
		q.View = NewView(hereView, nil)
		other := Rule{View: NewView(thereView, nil), Level: q.Level, Read: q.Read}
		if q.Evaluate(q.byPlace(here)) == VoteWon && other.Evaluate(other.byPlace(there)) == VoteWon {
			t.Fatalf("%s and the rest both pass %s in %v and %v", left, q.Level, hereView.Rosters, thereView.Rosters)
		}
	})
}

func TestCommittedVersionIsOnAMajorityOfEachRoster(t *testing.T) {
	q, _ := picture(LevelQuorum, true, "+++++", "abc", "cde")
	for holders, want := range map[string]bool{"abc": false, "abcd": true} {
		_, found := q.CommittedVersion(func(i int) (version.Version, bool) {
			return version.Version{}, strings.Contains(holders, q.View.Members[i].ID)
		})
		if found != want {
			t.Errorf("on %s: found %t, want %t", holders, found, want)
		}
	}
}

func TestNodeThatHasNotJoinedServesLevelOneFromItself(t *testing.T) {
	for _, read := range []bool{false, true} {
		q := Rule{View: NewView(View{Self: "a", Members: []Member{{ID: "a", Live: true}}}, nil), Level: LevelOne, Read: read}
		if err := q.CheckReady(); err != nil {
			t.Errorf("level one: got %v, want none", err)
		}
		if got := q.Evaluate(func(int) VoteState { return Acked }); got != VoteWon {
			t.Errorf("own acknowledgement: got result %d, want met", got)
		}
		for _, level := range []Level{LevelDefault, LevelQuorum, LevelAll, 2} {
			q.Level = level
			if err := q.CheckReady(); !errors.Is(err, kv.ErrNotReady) {
				t.Errorf("level %s: got %v, want ErrNotReady", level, err)
			}
		}
	}
}

func TestParseLevel(t *testing.T) {
	for s, want := range map[string]Level{
		"one": LevelOne, "quorum": LevelQuorum, "all": LevelAll,
		"1": 1, "4": 4, "007": 7, "999999999": 999999999,
	} {
		if got, err := ParseLevel(s); err != nil || got != want {
			t.Errorf("ParseLevel(%q): got %d, %v, want %d", s, got, err, want)
		}
	}
	for _, s := range []string{"", "0", "000", "-1", "+1", "1.0", "1 ", "abc", "ONE", "default", "1234567890", "٣", "0x1", "one,all"} {
		if got, err := ParseLevel(s); !errors.Is(err, ErrBadLevel) {
			t.Errorf("ParseLevel(%q): got %d, %v, want ErrBadLevel", s, got, err)
		}
	}
}

func TestParseLevelRoundTrips(t *testing.T) {
	for _, level := range []Level{LevelOne, LevelQuorum, LevelAll, 2, 999999999} {
		if got, err := ParseLevel(level.String()); err != nil || got != level {
			t.Errorf("ParseLevel(%q): got %d, %v, want %d", level.String(), got, err, level)
		}
	}
}
