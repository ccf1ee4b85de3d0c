package membership

import (
	"maps"
	"slices"

	"github.com/protocol7/snakes/membership/internal/formation"
)

// addUnjoined records the latest failure of a seed that is a snakes node, unless this node has a
// cluster. It must not run concurrently with recordRound.
func (j *joiner) addUnjoined(failure formation.Failure) {
	if !j.ledger.Roster().IsZero() {
		return
	}
	isSame := func(f formation.Failure) bool { return f.Address == failure.Address }
	j.unjoinedMu.Lock()
	j.unjoined.Store(append(slices.DeleteFunc(slices.Clone(j.unjoined.Load()), isSame), failure))
	j.unjoinedMu.Unlock()
	j.view.refresh()
}

// recordRound stores the outcome of a round of dialing, and forgets the failures that it has cleared.
// listed is dialTargets.listed.
func (j *joiner) recordRound(round formation.Round, listed map[string]string) {
	if previous := j.round.Load(); previous != nil {
		if len(listed) == 0 { // a failed lookup must not end the wait behind a moved seed
			round.IsSeed = previous.IsSeed
			round.OtherSeeds = previous.OtherSeeds
		}
		// A member that is restarted while it loads its data refuses connections for a moment.
		for i, failure := range round.Failures {
			before, _ := previous.Failures.At(failure.Address)
			round.Failures[i].MayBeLoading = failure.MayBeLoading || before.MayBeLoading
		}
	}
	j.round.Store(&round)
	// A seed that gossips may have a cluster that this node has yet to join. The founder may not see it.
	hasCluster := func(p formation.Peer) bool { return p.Cluster != "" }
	if !slices.ContainsFunc(j.view.gossipFacts(j.ledger.Roster()).Peers, hasCluster) {
		j.unjoined.Store(j.unjoined.Load().Remaining(round.Failures, slices.Collect(maps.Keys(listed))))
	}
	if j.ledger.Roster().IsZero() {
		j.view.refresh()
	}
}
