//go:build e2e

package node

import "testing"

func TestNoPausedWriteTakesEffectLateBeyondTheSample(t *testing.T) {
	t.Parallel()
	testPausedWrites(t, func(name string) bool { return !isSampledWrite(name) })
}
