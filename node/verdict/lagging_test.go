package verdict

import (
	"strings"
	"testing"
)

func TestLateMemberIsNamed(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c:+++|w")
	all[0].Members.Members[2].Late = true
	v := Of(all, now)
	if v.Word != OK || len(v.Problems) != 1 || v.Problems[0].Code != CodeMemberLate ||
		!strings.Contains(v.Problems[0].What, "c often responds late to a") {
		t.Errorf("got %+v", v)
	}
}

func TestLaggingMemberIsNamed(t *testing.T) {
	for isAwaited, want := range map[bool]Code{false: CodeMemberLagging, true: CodeMemberAwaited} {
		all := views("a:+++|w", "b:+++|w", "c:+++|w")
		all[0].Members.Members[2].Lagging = true
		all[0].Members.Members[2].Awaited = isAwaited
		v := Of(all, now)
		if v.Word != OK || len(v.Problems) != 1 || v.Problems[0].Code != want || !strings.HasPrefix(v.Problems[0].What, "c ") {
			t.Errorf("got %+v, want the warning %s for c", v, want)
		}
	}
}

func TestALaggingMemberIsReportedWithItsLikelyCause(t *testing.T) {
	for isLate, cause := range map[bool]string{false: "Its disk", true: "Its network link"} {
		all := views("a:+++|w", "b:+++|w", "c:+++|w")
		all[0].Members.Members[2].Lagging = true
		all[0].Members.Members[2].Late = isLate
		problems := Of(all, now).Problems
		if len(problems) == 0 || !strings.HasPrefix(problems[0].Do, cause) ||
			(problems[len(problems)-1].Code == CodeMemberLate) != isLate {
			t.Errorf("late: %t: got %+v, want the cause %q", isLate, problems, cause)
		}
	}
}
