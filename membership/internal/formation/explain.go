package formation

import (
	"fmt"
	"slices"
	"strings"
)

// explain returns Decision.Reason for a node whose bootstrap no rule blocks.
func (f Facts) explain() error {
	switch {
	case f.Exclusion != nil:
		return f.Exclusion
	case f.suspension() != nil:
		return f.suspension()
	case f.Members == 1 && f.HasSeeds && (f.Round == nil || f.IsExiting || len(f.hosts()) > 0):
		return errLooking
	case f.Cluster != "":
		return nil
	case f.Unreachable != nil:
		return f.Unreachable
	}
	reason := errNoMember
	isAwaited := f.awaitsNearby() || len(f.silentSeeds()) > 0
	if len(f.failures()) > 0 && (len(f.Peers) == 0 || isAwaited) { // otherwise one peer is enough
		reason = fmt.Errorf("%w: %s", errNoMember, f.failures())
	}
	if f.HasLostCluster {
		return fmt.Errorf("%w; this node will not bootstrap a cluster because it was in one before, "+
			"so you may need to restart it with --join and the address of a member", reason)
	}
	if advice := f.describeMissingMembers(); advice != "" {
		return fmt.Errorf("%w: %s", errNoMember, advice)
	}
	return reason
}

// describeMissingMembers returns advice if this node has peers, but none of them can lead it to a
// cluster. Otherwise it returns "".
//
// Such peers are learners, or were removed, or have been without a cluster for longer than any
// timeout. Their members may return at any time, so only an operator can decide to continue without
// them, either with a learner's data or with a new cluster.
func (f Facts) describeMissingMembers() string {
	var reached, learners []string
	for _, p := range f.Peers {
		if p.IsMember || p.Cluster == "" && p.KnownFor < loadingFactor*f.BootstrapAfter {
			return ""
		}
		reached = append(reached, p.Address)
		if p.Cluster != "" {
			learners = append(learners, p.Address)
		}
	}
	if reached == nil || f.Uptime < f.BootstrapAfter {
		return ""
	}
	slices.Sort(reached)
	advice := "start this node once without --join, so that it bootstraps a new cluster"
	if learners != nil {
		advice = "continue with the data of a node that was joining them; " +
			"for instructions, run: snakes status --server " + slices.Min(learners)
	}
	return fmt.Sprintf("%s: also not a member, and waiting for the members of its cluster; "+
		"start those members or, if they are permanently lost, %s", strings.Join(reached, ", "), advice)
}

// describeUnjoined returns "" unless this node or a peer has a seed that may be a member, but has
// not joined it.
func (f Facts) describeUnjoined() string {
	if reason := f.describeMovedSeed(); reason != "" {
		return reason
	}
	const loadingAdvice = "wait until it has started, correct --cluster, or restart this node without that seed"
	mayBeAbsent := func(s Failure) bool { return !s.MayBeLoading }
	if seeds := f.unmet(f.Unjoined); len(seeds) > 0 {
		advice := "correct that on either node, or remove the seed from --join and restart this node"
		if !slices.ContainsFunc(seeds, mayBeAbsent) {
			advice = loadingAdvice
		}
		return fmt.Sprintf("a seed is a snakes node that could not be joined: %s; %s", seeds, advice)
	}
	if len(f.silentSeeds()) > 0 && !f.isStrict() && len(f.founders()) > 1 {
		advice := "start that node or, if it has no data, remove it from --join and restart this node"
		if !slices.ContainsFunc(f.silentSeeds(), mayBeAbsent) {
			advice = loadingAdvice
		}
		return fmt.Sprintf("a cluster may exist at a seed that has not responded: %s; %s", f.silentSeeds(), advice)
	}
	var peers []string
	for _, p := range f.Peers {
		if p.HasUnjoined && !p.IsStopped {
			peers = append(peers, p.Address)
		}
	}
	if peers == nil {
		return ""
	}
	return "another new node has met a snakes node that it has not joined, or has a silent seed, " +
		"so a cluster may exist; for the cause, run: snakes status --server " + slices.Min(peers)
}

func (f Facts) describeTooFew(met, size int) string {
	source := "another node"
	switch size {
	case f.BootstrapExpect:
		source = "--bootstrap-expect"
	case f.ClusterSize:
		source = "--cluster-size"
	}
	return fmt.Sprintf("only %d of the %d empty nodes that %s requires have met", met, size, source)
}
