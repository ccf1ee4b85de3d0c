package membership

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// runEnrollment logs state changes and enrolls learners. It is separate from runMaintenance, which
// can be busy with roster changes for a long time during a mass join.
func (m *Membership) runEnrollment(ctx context.Context) {
	for m.awaitChange(ctx, m.enrollSignal) {
		m.logStateChanges()
		m.enrollLearners()
		m.joiner.forgetFounders()
	}
	m.logStateChanges()
}

// awaitChange waits for signal, or for half a probe interval. It returns false if ctx is done.
func (m *Membership) awaitChange(ctx context.Context, signal chan struct{}) bool {
	select {
	case <-ctx.Done():
	case <-signal:
		// Let a burst of changes accumulate, for longer if there are more nodes to process each time.
		nodes := min(max(m.knownNodeCount(), 20), 500)
		pause(ctx, m.cfg.ProbeInterval*time.Duration(nodes)/1000)
	case <-time.After(m.cfg.ProbeInterval / 2):
	}
	return ctx.Err() == nil
}

// enrollLearners durably enrolls the gossiping nodes of this cluster that are not enrolled yet.
// Only then do snapshots list them as learners. memberlist's callbacks cannot do this, because it
// blocks on the disk.
func (m *Membership) enrollLearners() {
	m.mu.Lock()
	known := m.ledger.Knowledge()
	var newcomers []string
	for id, p := range m.peers {
		ours := p.info.Cluster == known.Roster.Cluster && !known.Roster.IsZero()
		if ours && !p.isGone() && !known.HasEnrolled(id) && !known.Roster.HasRemoved(id) {
			newcomers = append(newcomers, id)
		}
	}
	m.mu.Unlock()
	if len(newcomers) == 0 {
		return
	}
	// One batch needs only one disk write, however many nodes are joining.
	if err := m.ledger.Enroll(known.Roster.Cluster, newcomers...); err != nil {
		m.logger.Debug("cannot enroll learners", "ids", newcomers, "error", err)
	}
}

// nextChange returns the next change that r needs, if any.
func (k *rosterKeeper) nextChange(ctx context.Context, r roster.Roster) (roster.Change, bool) {
	if change, found := k.nextPromotion(ctx, r); found {
		return change, true
	}
	return k.nextGhostRemoval(ctx, r)
}

// nextPromotion returns the change that promotes the next synced learner. If the learner is the
// successor of a member or fills a vacancy, the change also removes that id. Otherwise it may
// remove a member that is down; see Config.ClusterSize.
//
// A majority of the members must be live and synced, because the new member pulls from that many.
func (k *rosterKeeper) nextPromotion(ctx context.Context, r roster.Roster) (roster.Change, bool) {
	s := k.view.Snapshot()
	if !r.HasMajority(s.isServing) {
		return roster.Change{}, false
	}
	for _, learner := range s.Members {
		isReady := learner.State == Syncing && learner.Synced && learner.Live && !learner.Replica
		if !isReady || r.Has(learner.ID) || r.HasRemoved(learner.ID) {
			continue
		}
		gone, hold := k.predecessor(ctx, s, learner)
		if gone == "" && !hold {
			gone, hold = k.displacedMember(ctx, s, r)
		}
		if gone == "" && !hold {
			gone, hold = k.awaitedNewcomer(ctx, s, r, learner)
		}
		if hold || !k.mayPromote(ctx, learner) {
			continue
		}
		change := roster.Change{Add: learner.ID, Remove: gone}
		if _, err := r.With(change); err == nil {
			return change, true
		}
	}
	return roster.Change{}, false
}

// awaitedNewcomer returns hold if earlier newcomers must catch up before learner is added; see
// roster.Roster.AwaitedBy. With Config.ClusterSize, it returns the id of one that is down instead, which the learner
// then replaces.
func (k *rosterKeeper) awaitedNewcomer(
	ctx context.Context, s *Snapshot, r roster.Roster, learner Member,
) (gone string, hold bool) {
	awaited := r.AwaitedBy(roster.Change{Add: learner.ID}, s.isSynced)
	for _, member := range downMembers(s, r) {
		mayReplace := k.cfg.ClusterSize > 0 && slices.Contains(awaited, member.ID)
		if mayReplace && k.view.isGone(member.ID) && !k.messenger.isReachable(ctx, member) {
			return member.ID, false
		}
	}
	return "", len(awaited) > 0
}

// isSynced reports whether member id was synced when this node last heard of it.
func (s *Snapshot) isSynced(id string) bool {
	member, _ := s.Member(id)
	return member.Counted && member.Synced
}

// isServing reports whether member id is live and synced.
func (s *Snapshot) isServing(id string) bool {
	member, _ := s.Member(id)
	return member.Live && s.isSynced(id)
}

// predecessor returns the id of the member that learner replaces by name or address, or else of a
// vacancy, or "". hold means that the learner must wait until it is clear whether that member is
// gone.
func (k *rosterKeeper) predecessor(ctx context.Context, s *Snapshot, learner Member) (gone string, hold bool) {
	for _, member := range s.Members {
		if !member.Counted || member.ID == k.cfg.ID || !replaces(learner, member, false) {
			continue
		}
		if k.view.isGone(member.ID) || k.isReplaced(ctx, learner, member) {
			return member.ID, false
		}
		if !k.messenger.isReachable(ctx, member) {
			return "", true // dead, but gossip has not noticed yet
		}
	}
	return anyVacancy(s), false
}

// isReplaced reports whether a member must have exited although gossip still considers it alive.
// That is the case if successor has its name and address, and no live node can reach it or has had
// a recent sign of life from it.
func (k *rosterKeeper) isReplaced(ctx context.Context, successor, member Member) bool {
	if !replaces(successor, member, true) || k.messenger.canReach(ctx, member.ID) {
		return false
	}
	reached, sure := k.messenger.probeIndirectly(ctx, member.ID, len(k.view.Snapshot().Members))
	return sure && !reached
}

// nextGhostRemoval returns a change that removes a ghost, as defined in the package documentation.
// A machine leaves a ghost whenever it is wiped before its node is promoted, and so does a node
// that was only started as a trial. Tombstone collection would wait for these nodes forever.
func (k *rosterKeeper) nextGhostRemoval(ctx context.Context, r roster.Roster) (roster.Change, bool) {
	s := k.view.Snapshot()
	for _, ghost := range s.Members {
		if !ghost.Enrolled || r.HasRemoved(ghost.ID) {
			continue
		}
		if k.isDepartedReplica(ghost) {
			return roster.Change{Remove: ghost.ID}, true
		}
		if !k.view.isGone(ghost.ID) {
			continue
		}
		isExpired := !ghost.Counted && k.absentFor(ghost.ID) >= k.cfg.LearnerTime || k.isSurplusLearner(ghost, r)
		hasSuccessor := slices.ContainsFunc(s.Members, func(other Member) bool {
			mayReplace := other.Counted || other.Replica && ghost.Replica
			return other.ID != ghost.ID && mayReplace && other.Live && replaces(other, ghost, r.Has(ghost.ID))
		})
		// Two nodes may have the same name by chance. The presumed ghost then responds to a ping,
		// even if gossip has not found it yet.
		if (k.isAnonymous(ghost) || isExpired || hasSuccessor) && !k.messenger.isReachable(ctx, ghost) {
			return roster.Change{Remove: ghost.ID}, true
		}
	}
	return roster.Change{}, false
}

// anonymousFor is the number of probe intervals that the members wait for a learner of which only
// the id is known. Gossip spreads a name in far less time.
const anonymousFor = 60

// isAnonymous reports whether only the id of a learner has been known for anonymousFor. This
// happens if the learner was wiped or disappeared after a single request, and every node that knew
// its name exited before saving it.
func (k *rosterKeeper) isAnonymous(learner Member) bool {
	isOld := k.cfg.Now().Sub(learner.Since) >= anonymousFor*k.cfg.ProbeInterval
	return !learner.Counted && learner.Address == "" && isOld
}

// replaces reports whether successor is a replacement for gone. With strict, it must have both the
// name and the address, because names can coincide and addresses are reused. Otherwise either is
// sufficient, except for the address of a node that shut down gracefully. That node is expected to
// return, and Docker reassigns its address to the next container.
func replaces(successor, gone Member, strict bool) bool {
	sameAddress := successor.Address == gone.Address
	sameName := successor.Name == gone.Name || sameAddress && hostName(successor) == hostName(gone)
	if strict {
		return sameName && sameAddress
	}
	return sameName || sameAddress && gone.State != Stopped
}
