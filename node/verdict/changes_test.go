package verdict

import (
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestLeavingMemberTakesNoWrites(t *testing.T) {
	for _, test := range []struct {
		name    string
		picture []string
		isFull  bool // the disk of d
		word    Word
		want    string
	}{
		{
			"healthy",
			[]string{"a:++d+|w", "b:++d+|w", "c:++d+|w", "d:++d+|w"},
			false, Degraded,
			"c is leaving the cluster, and accepts no writes. Reads and writes continue. Writes stop if one more fails.",
		},
		{
			"full disk",
			[]string{"a:++d+|w", "b:++d+|w", "c:++d+|w", "d:++d+|w"},
			true, NoWrites,
			"Writes fail, but reads continue: 3 of 4 members must store each write, but only 2 can while c is leaving.",
		},
		{
			"failed member",
			[]string{"a:++d-|w", "b:++d-|w", "c:++d-|w", "d"},
			false, NoWrites,
			"Writes fail, but reads continue: 3 of 4 members must store each write, but only 2 can while c is leaving.",
		},
	} {
		all := views(test.picture...)
		all[2].Members.Leaving = true
		all[2].Members.Unready = []client.Unready{{Check: "staying", Why: "this node is leaving"}}
		all[3].Members.Disk.Full = test.isFull
		v := Of(all, now)
		checkInvariants(t, test.name, v)
		if v.Word != test.word || v.Sentence != test.want {
			t.Errorf("%s: got %s: %s, want %s: %s", test.name, v.Word, v.Sentence, test.word, test.want)
		}
		if slices.ContainsFunc(v.Problems, func(p Problem) bool { return strings.Contains(p.Command, "undrain") }) {
			t.Errorf("%s: the advice is to undrain a leaving node: %+v", test.name, v.Problems)
		}
	}
}

func TestBlockedPromotionNamesForget(t *testing.T) {
	for _, test := range []struct {
		name                             string
		isLearnerSynced, wasSynced, want bool
		size                             int
	}{
		{name: "newcomer is down", isLearnerSynced: true, want: true},
		{name: "synced member is down", isLearnerSynced: true, wasSynced: true},
		{name: "learner is catching up"},
		{name: "learner replaces the newcomer", isLearnerSynced: true, size: 5},
	} {
		all := views("a:+++-l|w", "b:+++-l|w", "c:+++-l|w", "d", "e:+++-l|w")
		for _, i := range []int{0, 1, 2, 4} {
			all[i].Members.ClusterSize = test.size
			all[i].Members.Members[3].Synced = test.wasSynced
			all[i].Members.Members[4].Synced = test.isLearnerSynced
		}
		got := slices.ContainsFunc(Of(all, now).Problems, func(p Problem) bool {
			return p.Code == CodePromotionBlocked && strings.HasPrefix(p.LastResort.Command, "snakes forget d ")
		})
		if got != test.want {
			t.Errorf("%s: got the problem %t, want %t", test.name, got, test.want)
		}
	}
}

func TestLeaveThatWaitsForAMemberIsNotADrain(t *testing.T) {
	all := views("a:++d+|w", "b:++d+|w", "c:++d+|w", "d:++d+|w")
	all[2].Members.LeaveStarted = true
	all[2].Members.Unready = []client.Unready{{Check: "staying", Why: "this node is leaving"}}
	all[2].Members.Members[3].Behind = 100
	v := Of(all, now)
	checkInvariants(t, "leave", v)
	p := v.Problems[0]
	if p.What != "c is leaving the cluster, and waits until d has its data." || strings.Contains(p.Command, "undrain") ||
		!strings.Contains(p.Do, "a restart cancels the leave") {
		t.Errorf("got %+v, want a leave that waits for d", p)
	}
}

func TestForgetIsAdvisedOnlyIfEnoughMembersCanAgree(t *testing.T) {
	for _, test := range []struct {
		name, reports string
		awaited       int
		want          string // the command of the last resort
	}{
		{"both have caught up", "-++", 0, "snakes forget a --server http://10.0.0.2:9000"},
		{"the newcomer waits for the lost member", "-+~", 1, "snakes recover --accept-loss --server http://10.0.0.3:9000"},
		{"the newcomer is still copying", "-+~", 0, ""},
	} {
		all := views("a", "b:"+test.reports+"|w", "c:"+test.reports+"|w")
		all[2].Members.Members[2].Progress = &client.Progress{Awaited: test.awaited}
		problems := Of(all, now).Problems
		p := problems[slices.IndexFunc(problems, func(p Problem) bool { return p.Code != CodeNoWrites })]
		got := ""
		if p.LastResort != nil {
			got = p.LastResort.Command
		}
		if p.Code != CodeMemberDown || got != test.want {
			t.Errorf("%s: got %s with %q, want %q", test.name, p.Code, got, test.want)
		}
	}
}
