package verdict

import (
	"strings"
	"testing"
)

func TestVersionsAreListedInNumericOrder(t *testing.T) {
	all := views("a:+++|w", "b:+++|w", "c:+++|w")
	all[0].Members.Members[0].Version = "1.10.0+source"
	all[1].Members.Members[1].Version = "1.9.0"
	want := "1.0.0 on c, 1.9.0 on b, 1.10.0+source on a."
	if got := Of(all, now).Problems; len(got) != 1 || !strings.HasSuffix(got[0].What, want) {
		t.Errorf("got %+v, want %q", got, want)
	}
}
