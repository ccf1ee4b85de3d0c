package membership

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/protocol7/snakes/membership/roster"
)

// ErrReplicaRemoved is reported instead of ErrRemoved, which it wraps, if the node was only ever a
// replica and its own cluster has removed it. That cluster has every write that was acknowledged, so
// the node's data can be deleted.
var ErrReplicaRemoved = fmt.Errorf("%w as a replica", ErrRemoved)

// errReplica is returned for a proposal to promote a replica.
var errReplica = errors.New("a replica cannot become a member")

// removalError returns the error that reports that this node was removed from the cluster of r.
func (m *Membership) removalError(r roster.Roster) error {
	if m.cfg.Replica && !r.IsZero() && !slices.Contains(r.Added, m.cfg.ID) {
		return ErrReplicaRemoved
	}
	return ErrRemoved
}

// checkPromotion returns an error if want adds a replica. Only releases before 1.5.0 propose that.
func (m *Membership) checkPromotion(want roster.Change) error {
	if member, _ := m.Snapshot().Member(want.Add); member.Replica {
		return fmt.Errorf("%w: %s", errReplica, member.Name)
	}
	return nil
}

// mayPromote reports whether a learner responds and is not a replica. The response decides, because
// the node may have died or restarted as a replica since it last gossiped.
func (m *Membership) mayPromote(ctx context.Context, learner Member) bool {
	a, err := m.call(ctx, learner.ID, learner.Address, message{Ping: true})
	return err == nil && !a.Replica
}

// wouldPromoteReplica reports whether a member of r runs a release that promotes a synced replica. The
// caller holds m.mu.
func (m *Membership) wouldPromoteReplica(r roster.Roster) bool {
	return slices.ContainsFunc(r.Members(), func(id string) bool {
		p := m.peers[id]
		return p != nil && p.info.Address != "" && !Replicas.isIn(p.info.Protocol) && !roster.IsVacancy(id)
	})
}

// areReplicas reports whether both this node and p are replicas. Neither depends on the other, so they
// skip the work that speeds up the detection and diagnosis of failures. The caller holds m.mu.
func (m *Membership) areReplicas(p *peer) bool { return m.self.Replica && p.info.Replica }

// isUnusableReplica reports whether member is a replica that cannot receive or store tombstones. It
// blocks purging like a node that is gone, even if it still gossips.
func (m *Membership) isUnusableReplica(member Member) bool {
	return member.Replica && member.Enrolled && (!member.Live || slices.Contains(m.cfg.BrokenDisks, member.Disk))
}

// isDepartedReplica reports whether the members should remove a replica. It needs no ping, so any
// number of replicas on machines that no longer respond can be removed without delay.
func (m *Membership) isDepartedReplica(member Member) bool {
	if !m.isUnusableReplica(member) {
		return false
	}
	p, _ := m.peerOf(member.ID)
	return p.isLeaving || m.absentFor(member.ID) >= m.cfg.LearnerTime
}

// RemoveStoppedReplicas removes the replicas that have shut down gracefully, for an operation that needs every node.
// They copy all data again when they return. It does nothing if another node is down too, or on a node that is not
// a member. The error is ErrNoMajority as for Forget.
func (m *Membership) RemoveStoppedReplicas(ctx context.Context) error {
	next := func(r roster.Roster) (change roster.Change, found bool) {
		for _, member := range m.Snapshot().Members {
			switch {
			case member.Live || !member.Enrolled || r.HasRemoved(member.ID):
			case !member.Replica || member.State != Stopped || !r.Has(m.cfg.ID):
				return roster.Change{}, false
			default:
				change.Remove = member.ID
			}
		}
		return change, change.Remove != ""
	}
	if _, found := next(m.ledger.Roster()); !found {
		return nil
	}
	return m.changeRoster(ctx, next)
}

// leaveAsReplica implements Leave for a replica, which cannot propose a change. It announces its
// shutdown, and repeats its request to the members until one of them reports the removal.
func (m *Membership) leaveAsReplica(ctx context.Context) error {
	m.update(func() { m.self.Stopped = true })
	for !m.isRemovalKnown.Load() && !m.ledger.Roster().HasRemoved(m.cfg.ID) {
		m.mu.Lock()
		self := m.self
		m.mu.Unlock()
		forAll(m.Snapshot().Members, func(member Member) {
			if member.Counted && member.Address != "" {
				_, err := m.call(ctx, member.ID, member.Address, message{Self: &self, Leave: true})
				m.Rejected(err)
			}
		})
		if !pause(ctx, m.cfg.ProbeInterval/4) {
			return fmt.Errorf("%w: %w", ErrNoMajority, ctx.Err())
		}
	}
	m.isRemovalKnown.Store(true)
	// The members have agreed. Record that, so that the next start knows it without asking them.
	if err := m.ledger.Force(roster.Change{Remove: m.cfg.ID}); !errors.Is(err, roster.ErrBadChange) {
		return err
	}
	return nil // the roster already has the removal
}

// maxReplicaDials is the number of replicas that are gone which a round of discovery dials. A
// replica that returns dials the members itself, and dialing hundreds of machines that no longer
// exist would delay the dials that heal a partition between members.
const maxReplicaDials = 4

// sampleReplicas returns up to maxReplicaDials random elements of replicas, which it reorders.
func sampleReplicas(replicas []Member) []Member {
	rand.Shuffle(len(replicas), func(i, j int) { replicas[i], replicas[j] = replicas[j], replicas[i] })
	return replicas[:min(len(replicas), maxReplicaDials)]
}

// hasOnlyWaitingReplicas reports whether all gossiping nodes are replicas without a cluster, and
// none of them is at one of seeds. They must neither cause nor prevent a bootstrap.
func (m *Membership) hasOnlyWaitingReplicas(ctx context.Context, seeds []netip.AddrPort) bool {
	if m.anyPeer(func(_ string, p *peer) bool { return p.gossiping && (!p.info.Replica || p.info.Cluster != "") }) {
		return false
	}
	isSeed := func(address netip.AddrPort) bool { return slices.Contains(seeds, address) }
	return !slices.ContainsFunc(resolveAll(ctx, m.gossipingAddresses()), isSeed)
}
