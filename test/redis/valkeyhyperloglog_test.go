//go:build system

package redis

import (
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestValkeysOwnTestsOfHyperLogLogs(t *testing.T) {
	dir := copyValkeySource(t)
	skipped := writeSkipFile(t, dir, "testdata/skipped-hyperloglog.txt")
	// Two tests send 30,000 writes each, one at a time. A fifth of them still takes every counter to the dense encoding.
	for range 2 {
		replaceInUnit(t, dir, "hyperloglog", "$x < 10000}", "$x < 2000}")
	}
	runUnits(t, dir, skipped, map[string]int{"hyperloglog": 18}, cluster.Start(t, 1).Node(0))
}
