package verdict

import (
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

// withReturningMember returns the views of a cluster in which c is a learner beside its own vacancy.
func withReturningMember(writes string) []client.View {
	all := views("a:++-l|"+writes, "b:++-l|"+writes, "c", "c:++-l|")
	for _, i := range []int{0, 1, 3} {
		all[i].Members.Members[2].Vacant = true
		all[i].Members.AtomicDatabases = []int{0}
	}
	all[3].Members.Unready = []client.Unready{{Check: "synced", Why: "this node is catching up"}}
	return all
}

func TestAReturningMemberIsListedOnceAndNeedsNoStart(t *testing.T) {
	all := withReturningMember("w")
	if p := Of(all, now).Problems[0]; p.Word != Degraded || !strings.HasPrefix(p.What, "c has returned") || p.LastResort != nil {
		t.Errorf("got %+v", p)
	}
	if nodes := WithoutRefilled(all[0].Members.Members); len(nodes) != 3 || !nodes[2].Learner {
		t.Errorf("got %+v, want a, b and the learner", nodes)
	}
}

func TestASecondFailedDiskIsNamedWhileAMemberReturns(t *testing.T) {
	all := withReturningMember("")
	all[1].Members.Disk.Latched = true
	v := Of(all, now)
	want := []string{
		"NO WRITES: Writes fail, and so can reads of Redis databases: " +
			"2 of 3 members must store each write, but 1 can: the disk of b failed.",
		"DEGRADED: c has returned, but cannot become a member again, because the disk of b failed.",
	}
	if got := told(v); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, p := range v.Problems {
		if !strings.Contains(p.Do, "kernel log on b") {
			t.Errorf("got the advice %q", p.Do)
		}
	}
}
