package admin

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/dbhealth"
)

func TestWriteBacksThatKeepFailingAreReported(t *testing.T) {
	const failureTime = 10 * time.Second // as in the engine
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.FailsWriteBacks.Store(true)
		n.must(n.set("value", "key"))
		for _, step := range []struct {
			after time.Duration
			want  bool
		}{{failureTime / 2, false}, {failureTime, true}} {
			time.Sleep(step.after)
			if got := dbhealth.Has(n.Catalogue.Health([]int{9})[0], dbhealth.Stalled); got != step.want {
				t.Errorf("got %t after another %v", got, step.after)
			}
		}
		n.FailsWriteBacks.Store(false)
		time.Sleep(2 * time.Second)
		if dbhealth.Has(n.Catalogue.Health([]int{9})[0], dbhealth.Stalled) {
			t.Error("the report outlasts the failures")
		}
	})
}
