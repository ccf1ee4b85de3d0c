package formation

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// mistakeTime is how long after a bootstrap a first contact can still reveal it as a mistake. An older cluster is
// established, and no stray node may take it out of service.
const mistakeTime = time.Minute

// Predecessor is a node to which a seed of a member has led before.
type Predecessor struct {
	// Address is its IP address and port.
	Address string
	IsLive  bool
}

// HasMoved reports whether a seed has moved, given that it now leads to an unknown node at address. That node may
// belong to the successor of the cluster, so it is not invited. A predecessor at the same address is not live for
// long, and a member that knows of none assumes that the seed was lost.
func HasMoved(address string, before []Predecessor) bool {
	return slices.ContainsFunc(before, func(p Predecessor) bool { return p.IsLive && p.Address != address })
}

// Inviter returns the address of a member that this node treats as a seed, or "".
//
// Seeds that have lost their disks have no other way to find their cluster. A node with any further seed may only
// have inherited the address. A cluster that is in use is never abandoned.
func (f Facts) Inviter() string {
	if f.isInUse() || !f.isSeed() {
		return ""
	}
	for _, i := range f.Invitations.AsSeed {
		isUnshared := func(seed string) bool { return !slices.Contains(i.Seeds, seed) }
		if !i.HasMoved && !slices.ContainsFunc(f.Round.OtherSeeds, isUnshared) {
			return i.From
		}
	}
	return ""
}

// describeMovedSeed returns "" unless the only seed of this node has moved to it from a live member. The node then
// either replaces that member or starts another cluster, and only an operator knows which.
func (f Facts) describeMovedSeed() string {
	i := slices.IndexFunc(f.Invitations.AsSeed, func(i Invitation) bool { return i.HasMoved })
	if i < 0 || f.isInUse() || !f.isOwnSeed() {
		return ""
	}
	return fmt.Sprintf("the seed of a running cluster with the same name now leads to this node; "+
		"to join that cluster, stop its old seed, or restart this node with --join %s; "+
		"for a separate cluster, restart all new nodes with another --cluster name", f.Invitations.AsSeed[i].From)
}

// IsCalled reports whether a member has made this node wait for its cluster. The other new nodes must then wait too.
func (f Facts) IsCalled() bool { return f.Inviter() != "" || f.describeMovedSeed() != "" }

// AwaitsInvitation reports whether this node may be a seed that has lost its disk, so that the members get more time
// to invite it. With strict flags, several seeds rely on those flags instead.
func (f Facts) AwaitsInvitation() bool { return f.isOwnSeed() || f.isSeed() && !f.isStrict() }

// suspension returns Decision.Suspension.
func (f Facts) suspension() error {
	isNew := !f.BootstrappedAt.IsZero() && f.Invitations.AsMemberSince.Sub(f.BootstrappedAt) < mistakeTime
	switch {
	case f.SuspendedMember != "":
		return fmt.Errorf("the only member may have bootstrapped this cluster by mistake, and serves no replica; "+
			"for the cause, run: snakes status --server %s", f.SuspendedMember)
	case !f.IsMember || f.WasJoined:
		return nil
	case f.Inviter() != "":
		return fmt.Errorf("this node has bootstrapped a new cluster, but is about to join the cluster of %s, "+
			"which has it as a seed", f.Inviter())
	case f.describeMovedSeed() != "":
		return errors.New(f.describeMovedSeed())
	case isNew || f.Suspension != nil:
		if err := f.describeExpectation(); err != nil {
			return err
		}
	}
	if f.Uptime < f.InvitationTimeout { // the members may not have reached this process yet
		return f.Suspension
	}
	return nil
}

// describeExpectation returns the suspension of a new cluster whose node is expected elsewhere, or nil.
func (f Facts) describeExpectation() error {
	if f.Invitations.AsMemberBy == "" {
		return nil
	}
	reason := fmt.Sprintf("this node has bootstrapped a new cluster, but another cluster with the same name expects "+
		"it as a member; if it has lost its data, restart it with --join %s; if the new cluster is intended, "+
		"stop the old nodes, or forget this member in the old cluster", f.Invitations.AsMemberBy)
	if f.hasClientWrites() {
		reason += "; keys in atomic databases and stored tokens cannot merge, so if this node has any, " +
			"run snakes backup -r 1 and move its data directory aside before it joins"
	}
	return errors.New(reason)
}

func (f Facts) hasClientWrites() bool { return f.HasWrites && !f.HasOnlyOwnWrites }

func (f Facts) isInUse() bool {
	return f.Cluster != "" && (f.hasClientWrites() || f.WasJoined || f.HasReplicas)
}

// isSeed reports whether one of the seeds refers to this node, and isOwnSeed whether all of them do.
func (f Facts) isSeed() bool    { return f.Round != nil && f.Round.IsSeed }
func (f Facts) isOwnSeed() bool { return f.Round != nil && f.Round.IsOwnSeed() }
