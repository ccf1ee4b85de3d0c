//go:build system

package redis

import (
	"testing"

	"github.com/protocol7/snakes/test/cluster"
)

func TestValkeysOwnTestsOfHyperLogLogs(t *testing.T) {
	dir := copyValkeySource(t)
	skipped := writeSkipFile(t, dir, "testdata/skipped-hyperloglog.txt")
	// Two tests send 30,000 writes each, one at a time. A fifth of them still takes every counter to the dense encoding.
	for range 2 {
		replaceInUnit(t, dir, "hyperloglog", "$x < 10000}", "$x < 2000}")
	}
	passing := map[string]int{"hyperloglog": 18}
	t.Run("atomic", func(t *testing.T) { runUnits(t, dir, skipped, passing, startAtomicNode(t)) })
	t.Run("ordinary", func(t *testing.T) {
		nodes := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--multi-key", "non-atomic"}})
		nodes.Start()
		runUnits(t, dir, skipped, passing, nodes.Node(0))
	})
}
