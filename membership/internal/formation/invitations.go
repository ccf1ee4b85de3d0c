package formation

import (
	"errors"
	"fmt"
	"time"
)

// mistakeTime is how long after a bootstrap a first contact can still reveal it as a mistake. An older cluster is
// established, and no stray node may take it out of service.
const mistakeTime = time.Minute

// Inviter returns the address of a member that this node treats as a seed, or "".
//
// A node whose seeds all refer to itself has no other way to find its cluster after it has lost its disk.
// Any other node may only have inherited the address. A cluster that is in use is never abandoned.
func (f Facts) Inviter() string {
	isInUse := f.Cluster != "" && (f.HasWrites || f.WasJoined || f.HasReplicas)
	if !f.isOwnSeed() || isInUse {
		return ""
	}
	return f.Invitations.AsSeedBy
}

// suspension returns Decision.Suspension.
func (f Facts) suspension() error {
	member := f.Invitations.AsMemberBy
	isNew := !f.BootstrappedAt.IsZero() && f.Invitations.AsMemberSince.Sub(f.BootstrappedAt) < mistakeTime
	if member == "" || !isNew || !f.IsMember || f.WasJoined {
		return nil
	}
	reason := fmt.Sprintf("this node has bootstrapped a new cluster, but another cluster with the same name expects "+
		"it as a member; if it has lost its data, restart it with --join %s; if the new cluster is intended, "+
		"stop the old nodes, or forget this member in the old cluster", member)
	if f.HasWrites {
		reason += "; keys in atomic databases and stored tokens cannot merge, so if this node has any, " +
			"run snakes backup -r 1 and move its data directory aside before it joins"
	}
	return errors.New(reason)
}

func (f Facts) isOwnSeed() bool { return f.Round != nil && f.Round.IsOwnSeed }
