//go:build system && !linux

package power

import (
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestAPowerCutLosesNothingAcknowledged(t *testing.T) {
	cluster.SkipMissing(t, "simulating a power cut of a file system requires Linux")
}
