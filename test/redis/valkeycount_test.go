//go:build system

package redis

import (
	"bytes"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// BenchmarkValkeySuite counts how many of Valkey's tests pass. Unlike the tests in
// valkey_test.go, it also runs those that are known to fail. With -v, it lists the failures.
// Each sub-benchmark is one row of the table in test/bench/README.md.
func BenchmarkValkeySuite(b *testing.B) {
	b.Run("core", func(b *testing.B) {
		countValkeyTests(b, "type/string", "type/incr", "type/hash", "type/set", "type/zset", "type/list", "expire",
			"keyspace", "scan", "multi", "pubsub", "pubsubshard", "scripting", "bitops")
	})
	b.Run("streams", func(b *testing.B) {
		countValkeyTests(b, "type/stream", "type/stream-cgroups")
	})
}

// countValkeyTests runs each test file on a new node, and reports how many tests passed and failed in total.
func countValkeyTests(b *testing.B, files ...string) {
	dir := copyValkeySource(b)
	runScriptsByEvalOnly(b, dir)
	// Valkey skips this file on an external server, although only its second part needs replicas.
	replaceInUnit(b, dir, "pubsubshard", "pubsubshard external:skip", "pubsubshard")
	skipped := writeSkipFile(b, dir, "testdata/skipped-count.txt")
	var passed, failed int
	for _, unit := range files {
		addPrelude(b, dir, unit, "testdata/harness.tcl")
		output := runUnit(b, dir, skipped, unit, cluster.Start(b, 1).Node(0).Port, nil)
		results, _, isFinished := bytes.Cut(output, []byte("The End")) // the summary repeats the failures
		unitPassed := bytes.Count(results, []byte("[ok]: "))
		if !isFinished || unitPassed == 0 {
			b.Fatalf("%s did not finish, or passed no test:\n%s", unit, output)
		}
		failures := failure.FindAll(results, -1)
		b.Logf("%s: %d passed, %d failed\n%s", unit, unitPassed, len(failures), bytes.Join(failures, []byte("\n")))
		passed += unitPassed
		failed += len(failures)
	}
	b.ReportMetric(float64(passed), "passed")
	b.ReportMetric(float64(failed), "failed")
}
