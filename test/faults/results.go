package faults

import (
	"fmt"
	"os/exec"
	"strings"
	"time"
)

// result is a row of the printed results: the sum of all rounds of one fault in a run.
type result struct {
	commit, fault          string
	seed                   uint64 // of the first round
	rounds, operations     int
	failed                 int // plain requests at nodes that were not hit
	violations, undecided  int
	twice                  int // keys whose history requires that a write took effect twice
	windowSum, windowMax   time.Duration
	recoverSum, recoverMax time.Duration
}

func (r *result) addRound(o report) {
	r.rounds++
	r.operations += o.operations
	r.violations += len(o.violations)
	r.undecided += o.undecided
	r.twice += len(o.twice)
	r.failed += len(o.failed)
	r.windowSum += o.window
	r.windowMax = max(r.windowMax, o.window)
	r.recoverSum += o.recovery
	r.recoverMax = max(r.recoverMax, o.recovery)
}

// String formats r as a row of a Markdown table.
func (r result) String() string {
	mean := func(sum time.Duration) int64 { return sum.Milliseconds() / int64(max(1, r.rounds)) }
	return fmt.Sprintf("| %s | %s | %d-%d | %d | %d | %d | %d | %d | %d | %d / %d | %d / %d |",
		r.fault, r.commit, r.seed, r.seed+uint64(r.rounds)-1,
		r.rounds, r.operations, r.violations, r.undecided, r.twice, r.failed,
		mean(r.windowSum), r.windowMax.Milliseconds(), mean(r.recoverSum), r.recoverMax.Milliseconds())
}

// commitOf returns the last commit that changed the product's code.
func commitOf() string {
	out, err := exec.Command("git", "log", "-1", "--format=%h", "--",
		"../../cmd", "../../node", "../../membership", "../../replication", "../../disk").Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}
