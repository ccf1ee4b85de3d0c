package verdict

import (
	"strings"
	"testing"
)

func TestCrashesAndPanicsCauseOneWarning(t *testing.T) {
	for _, row := range []struct {
		crashes  int
		panicked bool
		want     string
	}{
		{2, false, ""},
		{3, false, "b has crashed 3 times in the last ten minutes."},
		{2, true, "b has recovered from a panic in the last ten minutes."},
		{4, true, "b has crashed 4 times and recovered from a panic in the last ten minutes."},
	} {
		all := views("a:+++|w", "b:+++|w", "c:+++|w")
		for i := range all {
			all[i].Members.RecentCrashes = 1 // a power cut
		}
		all[1].Members.RecentCrashes = row.crashes
		all[1].Members.RecentPanic = row.panicked
		all[1].Members.Unit = "snakes.service"
		report := Of(all, now)
		var got []string
		for _, p := range report.Problems {
			got = append(got, p.What)
			if p.Code != CodeNodeCrashing || p.Node != "b" || !strings.Contains(p.Command, "journalctl -u snakes.service") ||
				strings.Contains(p.Do, "OOM") != (row.crashes >= 3) {
				t.Errorf("%+v: got %+v", row, p)
			}
		}
		if report.Word != OK || strings.Join(got, "\n") != row.want {
			t.Errorf("%+v: got %s with %q", row, report.Word, got)
		}
	}
}
