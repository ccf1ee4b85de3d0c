//go:build system

package clock_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/clock"
	"github.com/protocol7/snakes/test/support/cluster"
)

// Tests of clock jumps would pass trivially if Move had no effect. .ci/run runs this test before
// them, so that they find the modified standard library in the build cache.
func TestMoveChangesTheClockOfARunningNode(t *testing.T) {
	program := clock.Build(t)
	c := cluster.New(t, cluster.Options{Nodes: 1, Binary: program.Binary})
	c.Start()
	program.Move(t, 24*time.Hour)
	c.Await(time.Minute, "the Date header to be a day ahead", func() error {
		date, err := http.ParseTime(c.Node(0).Do(http.MethodGet, "/-/healthy", "").Header.Get("Date"))
		if err == nil && time.Until(date) < 23*time.Hour {
			err = fmt.Errorf("it is %v", date)
		}
		return err
	})
}
