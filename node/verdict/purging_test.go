package verdict

import (
	"strings"
	"testing"
)

func TestARunningNodeThatBlocksPurgingIsNamedOnce(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c:+++|w")
	for i := range 2 {
		all[i].Members.Members[2].Blocks = 900
		all[i].Members.Members[2].BlockingSeconds = 180
	}
	v := Of(all, now)
	if len(v.Problems) != 1 {
		t.Fatalf("got %+v, want one problem", v.Problems)
	}
	p := v.Problems[0]
	if p.Code != CodePurgingBlocked || p.Node != "c" || !strings.Contains(p.What, "for 3m0s, and 900 are waiting") {
		t.Errorf("got %+v, want that c blocks 900 tombstones", p)
	}
	if p.LastResort == nil || !strings.HasPrefix(p.LastResort.Command, "snakes forget c") || strings.Contains(p.Command, "forget") {
		t.Errorf("got %q and %+v, want the removal only as the last resort", p.Command, p.LastResort)
	}
}
