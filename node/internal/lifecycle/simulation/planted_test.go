package simulation

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// plantedBug replaces one piece of the product's source. The script must then report the violation.
type plantedBug struct {
	name              string
	file, old, new    string // old occurs exactly once in the file
	script, violation string
}

var plantedBugs = []plantedBug{
	{
		name: "promotion does not wait for newcomers",
		file: "membership/learners.go", old: `return "", len(awaited) > 0`, new: `return "", false`,
		script: "TestGrowthSurvivesLoss", violation: "no service",
	},
	{
		name: "promotion is proposed before the newcomer can vote",
		file: "membership/learners.go", old: `return "", len(awaited) > 0`, new: `return "", false`,
		script: "TestGrowthSurvivesLossBetweenPhases", violation: "no service",
	},
	{
		name: "promotion waits only for live newcomers",
		file: "membership/learners.go", old: `return "", len(awaited) > 0`,
		new:    `return "", slices.ContainsFunc(s.Members, func(m Member) bool { return m.Live && slices.Contains(awaited, m.ID) })`,
		script: "TestGrowthSurvivesLossWhileNewcomerIsDown", violation: "no service",
	},
	{
		name: "lost newcomer is not replaced",
		file: "membership/learners.go", old: "mayReplace := k.cfg.ClusterSize > 0 &&", new: "mayReplace := false &&",
		script: "TestLostNewcomerDoesNotBlockGrowth", violation: "replacement without an operator",
	},
	{
		name: "leave does not wait for newcomers",
		file: "membership/leave.go", old: "range r.AwaitedBy(change, s.isSynced)", new: "range []string{}",
		script: "TestLeaveWaitsForNewcomer", violation: "no service",
	},
	{
		name: "handoff waits for a broken disk",
		file: "replication/internal/repair/copies.go",
		old:  "case member.Live && member.Disk.WriteError(false) == nil:", new: "case member.Live:",
		script: "TestLeaveBesideBrokenDisk", violation: "endless leave|wrong outcome",
	},
	{
		name: "leave counts a broken disk as remaining",
		file: "membership/leave.go", old: " && !l.cannotStore(member)", new: "",
		script: "TestLeaveBesideBrokenDisk", violation: "endless leave|wrong outcome",
	},
	{
		name: "leaver rejects writes without a time limit",
		file: "node/internal/lifecycle/leave.go", old: "maxFrozenTime = 10 * time.Second", new: "maxFrozenTime = time.Hour",
		script: "TestLeaveIsCancelledIfHandoffStalls", violation: "blocking leave",
	},
	{
		name: "leave ignores a failed ping",
		file: "membership/leave.go", old: " && !slices.Contains(silent, id)", new: " && !slices.Contains(silent, \"\")",
		script: "TestNoLeaveAfterDeath", violation: "unsafe leave",
	},
	{
		name: "leaver saves its removal before it informs the members",
		file: "membership/roster/change.go", old: "!l.cfg.BeforeRemoval(ctx, next)", new: "false",
		script: "TestLeaverCrashesAfterTheDecision", violation: "no service",
	},
	{
		name: "leaver exits when one member knows",
		file: "membership/leave.go", old: "needed := (len(r.Members()) + 1) / 2", new: "needed := 1",
		script: "TestLeaverStaysUntilEnoughMembersKnow", violation: "no service",
	},
	{
		name: "catch-up from one member too few",
		file: "replication/internal/quorum/synced.go",
		old:  "missing := len(roster) - Majority(len(roster)) + 1", new: "missing := len(roster) - Majority(len(roster))",
		script: "TestNewcomerPullsFromEnoughMembers", violation: "stale read",
	},
}

// apply returns the absolute path of the file, and its source with the bug.
func (b plantedBug) apply(t *testing.T) (path, source string) {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("../../../..", b.file))
	if err != nil {
		t.Fatal(err)
	}
	original, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(original), b.old); n != 1 {
		t.Fatalf("%s: %s contains %q %d times, want once", b.name, b.file, b.old, n)
	}
	return path, strings.Replace(string(original), b.old, b.new, 1)
}

func TestPlantedBugsMatchTheSource(t *testing.T) {
	for _, b := range plantedBugs {
		b.apply(t)
	}
}
