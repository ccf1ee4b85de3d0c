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
	script, violation string // script may be empty with isFoundAtRandom
	isFoundAtRandom   bool   // a random program must report the violation too
}

const (
	invitations = "membership/internal/formation/invitations.go"
	surplus     = "node/internal/cluster/lifecycle/surplus.go"
)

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
		file: "node/internal/cluster/lifecycle/leave.go", old: "maxFrozenTime = 10 * time.Second", new: "maxFrozenTime = time.Hour",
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
		name: "surplus member stops without leaving",
		file: "membership/size.go", old: "return len(r.Members()) > all.Size", new: "return false",
		script: "TestOldMembersStopTogether", violation: "lost quorum",
	},
	{
		name: "surplus member stops at the drain timeout",
		file: surplus, old: "drainTimeout * 27 / 10", new: "drainTimeout * 7 / 10",
		script: "TestSurplusMembersKeepTryingWhileTheQuorumNeedsThem", violation: "lost quorum",
	},
	{
		name: "surplus member stops after a failed attempt",
		file: surplus, old: "err == nil || mustStay(err)", new: "true",
		script: "TestSurplusMembersKeepTryingWhileTheQuorumNeedsThem", violation: "lost quorum",
	},
	{
		name: "surplus member keeps trying although the quorum is safe",
		file: surplus, old: "limited.Err() == nil && exitCostsQuorum(l.Bridge.Snapshot())", new: "limited.Err() == nil",
		script: "TestSurplusMembersKeepTryingWhileTheQuorumNeedsThem", violation: "slow exit",
	},
	{
		name: "surplus members ignore each other's removal",
		file: "membership/leave.go", old: "len(next.Members()) < int(l.keptSize.Load())", new: "false",
		script: "TestConcurrentStopsKeepTheSize", violation: "below the size",
	},
	{
		name: "surplus member leaves without a handoff",
		file: "node/internal/cluster/lifecycle/leave.go", old: "l.Bridge.Replication.Monitor.AwaitHandoff(ctx)", new: "ctx.Err()",
		script: "TestStoppingMembersStayUntilTheOthersHaveTheirWrites", violation: "lost write",
	},
	{
		name: "catch-up from one member too few",
		file: "replication/internal/quorum/synced.go",
		old:  "missing := len(roster) - Majority(len(roster)) + 1", new: "missing := len(roster) - Majority(len(roster))",
		script: "TestNewcomerPullsFromEnoughMembers", violation: "lost write",
	},
	{
		name: "forget skips CanSpare",
		file: "membership/forget.go", old: "err = k.awaitCanSpare(ctx)", new: "err = nil",
		script: "TestForgettingKeepsWrites", violation: "lost write", isFoundAtRandom: true,
	},
	{
		name: "leave skips its handoffs",
		file: "node/internal/cluster/lifecycle/leave.go", old: "l.Bridge.Replication.Monitor.AwaitHandoff(ctx)", new: "ctx.Err()",
		violation: "lost write", isFoundAtRandom: true,
	},
	{
		name: "pulls as a learner count after the promotion",
		file: "replication/internal/repair/sync.go", old: "p.isPulled = false\n\t\t}\n\t}\n\thasData", new: "_ = p\n}\n}\nhasData",
		violation: "lost write", isFoundAtRandom: true,
	},
	{
		name: "quorums ignore a pending roster",
		file: "replication/internal/quorum/view.go", old: "\treturn v.Rosters\n", new: "\treturn v.Rosters[:1]\n",
		script: "TestMemberThatMissesAReplacementServesNoOldData", violation: "lost write",
	},
	{
		name: "silent seeds are skipped",
		file: "membership/internal/formation/peers.go", old: `return failure.Seed == ""`, new: "return true",
		script: "TestNewNodesWaitForSilentSeeds", violation: "second cluster",
	},
	{
		name: "silent seeds of other nodes are skipped",
		file: "membership/view.go", old: " || f.HoldsBackFounder()", new: "",
		script: "TestNewNodesWaitForSilentSeedsOfOthers", violation: "second cluster",
	},
	{
		name: "unroutable addresses count as silent seeds",
		file: "membership/discovery.go", old: "findUnroutable(usable, d.cfg.HasRoute)", new: "usable[:0]",
		script: "TestNodesIgnoreAnUnroutableAddressOfTheirSeed", violation: "waiting for one cluster",
	},
	{
		name: "routable addresses of the other family are skipped",
		file: "membership/discovery.go", old: "d.cfg.HasRoute", new: "netip.Addr.Is4",
		script: "TestNodesWaitForARoutableSeedOfTheOtherFamily", violation: "second cluster",
	},
	{
		name: "node bootstraps alone beside an unroutable address",
		file: "membership/discovery.go", old: ", Unroutable: targets.unroutable", new: "",
		script: "TestSeedsWithoutACommonFamilyDoNotBootstrap", violation: "second cluster",
	},
	{
		name: "loopback alias counts as a silent seed",
		file: "membership/discovery.go", old: "d.isLoopbackAlias(ctx, target, at)", new: "!at.IsValid()",
		script: "TestNodesRecognizeTheirLoopbackAlias", violation: "waiting for one cluster",
	},
	{
		name: "no seed has moved",
		file: "membership/invite.go", old: "|| !isHostName(t.listed[at.String()])", new: "|| true",
		script: "TestSuccessorStaysSeparateAfterRestarts", violation: "absorbed cluster",
	},
	{
		name: "any node replaces a missing member",
		file: "membership/invite.go", old: " && (m.Name == node.Name || hostName(m) == node.Name)", new: ` && node.Name != ""`,
		script: "TestSuccessorStaysSeparateWhileASeedIsDown", violation: "absorbed cluster",
	},
	{
		name: "node behind a moved seed bootstraps",
		file: invitations, old: "if i.HasMoved && (", new: "if false && (",
		script: "TestMovedSeedJoinsOnceTheOldOneIsDown", violation: "second cluster",
	},
	{
		name: "node with the name of a missing member is not invited",
		file: "membership/invite.go", old: "i.HasMoved = !i.IsSeed", new: "",
		script: "TestMovedSeedJoinsOnceTheOldOneIsDown", violation: "the empty seeds to join",
	},
	{
		name: "node with the address of a missing member is not invited",
		file: "membership/invite.go", old: "named.HasMoved = false", new: "",
		script: "TestSeedWithANewNameReturnsAtItsAddress", violation: "the empty seeds to join",
	},
	{
		name: "cluster of one follows its seed name",
		file: "membership/view.go", old: " && !m.haveSeedsMoved.Load()", new: "",
		script: "TestSuccessorStaysSeparateFromAClusterOfOne", violation: "absorbed cluster",
	},
	{
		name: "cluster of one follows its seed name after a restart",
		file: "membership/membership.go", old: "m.dialer.ownSeeds.load(cfg.Storage)", new: "",
		script: "TestSuccessorStaysSeparateFromAClusterOfOne", violation: "absorbed cluster",
	},
	{
		name: "node with a second seed ignores invitations",
		file: invitations, old: "return f.isSeed() && !slices", new: "return f.isOwnSeed() && !slices",
		script: "TestTwoWipedSeedsRejoin", violation: "second cluster",
	},
	{
		name: "own databases count as use",
		file: "membership/config.go", old: " && !c.HasOnlyOwnWrites()", new: "",
		script: "TestSeedWithItsOwnDatabaseRejoins", violation: "second cluster",
	},
	{
		name: "first node bootstraps without listening",
		file: "membership/membership.go", old: "cfg.MayBeExpected && ", new: "false && ",
		script: "TestWipedFirstNodeNeverServes", violation: "second cluster",
	},
	{
		name: "first node is expected only under its old name",
		file: invitations, old: "case isSeed && !f.HasSeeds", new: "case false && !f.HasSeeds",
		script: "TestWipedFirstNodeWithANewNameNeverServes", violation: "second cluster",
	},
	{
		name: "restart ends a suspension",
		file: "membership/membership.go", old: "m.joiner.loadSuspension()", new: "",
		script: "TestSuspensionHoldsAfterARestart", violation: "second cluster",
	},
	{
		name: "restarted node serves until the next invitation",
		file: invitations, old: "case f.Uptime < f.InvitationTimeout:", new: "case false:",
		script: "TestSuspensionHoldsAfterARestart", violation: "second cluster",
	},
	{
		name: "suspended node serves an earlier replica",
		file: "membership/messages.go", old: "if s.Suspension != nil &&", new: "if s.Suspension != nil && h.ClusterID == \"\" &&",
		script: "TestSuspensionCoversAnEarlierReplica", violation: "second cluster",
	},
	{
		name: "suspended node serves a later replica",
		file: "membership/messages.go", old: "if s.Suspension != nil &&", new: "if false &&",
		script: "TestSuspensionCoversALaterReplica", violation: "second cluster",
	},
}

// apply returns the absolute path of the file, and its source with the bug.
func (b plantedBug) apply(t *testing.T) (path, source string) {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("../../../../..", b.file))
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
