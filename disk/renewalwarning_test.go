package disk

import (
	"bytes"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication"
)

func TestAStopThatLeavesRenewalsWarnsOnce(t *testing.T) {
	for how, want := range map[string]int{"closed": 0, "failed before Close": 1, "failed in Close": 1, "not closed": 1} {
		var log bytes.Buffer
		files := newMemFS()
		cfg := caching(files)
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
		s := mustOpen(t, cfg)
		base := put("foo", 1, sessionValue)
		apply(t, s, base)
		apply(t, s, renewalOf(base, 2))
		if strings.HasPrefix(how, "failed") {
			files.on = func(step) error { return syscall.EIO }
		}
		if how == "failed before Close" {
			s.Apply([]replication.Record{put("bar", 3, "value")})
		}
		if how != "not closed" {
			_ = s.Close() // the log is the subject
		}
		if !strings.HasPrefix(how, "failed") {
			s.WarnIfRenewalsRemain(nil)
		}
		if got := strings.Count(log.String(), "cannot complete the final checkpoint"); got != want {
			t.Errorf("%s: got %d warnings, want %d", how, got, want)
		}
	}
}
