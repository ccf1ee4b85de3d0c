package membership

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// runEnrollment logs changes of members' states and enrolls learners. It has its own goroutine,
// because agreeing on the roster takes long when many nodes join.
func (m *Membership) runEnrollment(ctx context.Context) {
	for m.awaitChange(ctx, m.enrollSignal) {
		m.logStateChanges()
		m.enrollLearners()
	}
	m.logStateChanges()
}

// awaitChange returns when something has changed, as signal says, or after half a probe interval. It
// returns false if ctx has ended.
func (m *Membership) awaitChange(ctx context.Context, signal chan struct{}) bool {
	select {
	case <-ctx.Done():
	case <-signal:
		pause(ctx, m.cfg.ProbeInterval/50) // for changes to accumulate, far shorter than anything here takes
	case <-time.After(m.cfg.ProbeInterval / 2):
	}
	return ctx.Err() == nil
}

// enrollLearners durably enrolls the nodes that gossip as nodes of this cluster without being
// members. Snapshots show them as learners only then. The callbacks of memberlist leave this to a
// goroutine, because it waits for the disk.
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
	// All at once, because many joining nodes would otherwise each wait for the disk, one after the
	// other.
	if err := m.ledger.Enroll(known.Roster.Cluster, newcomers...); err != nil {
		m.logger.Debug("cannot enroll learners", "ids", newcomers, "error", err)
	}
}

// nextChange returns the next change that r needs, if any.
func (m *Membership) nextChange(ctx context.Context, r roster.Roster) (roster.Change, bool) {
	if change, found := m.nextPromotion(ctx, r); found {
		return change, true
	}
	return m.nextGhostRemoval(ctx, r)
}

// nextPromotion returns the change that promotes the next learner to a member. If the learner
// replaces a member on the same machine, the change removes that member, so that it does not stay
// as a ghost. Otherwise it may remove a member that is down, see Config.ClusterSize.
func (m *Membership) nextPromotion(ctx context.Context, r roster.Roster) (roster.Change, bool) {
	s := m.Snapshot()
	if !hasSyncedMajority(s, r) {
		return roster.Change{}, false
	}
	for _, learner := range s.Members {
		if learner.State != Syncing || !learner.Synced || !learner.Live || r.Has(learner.ID) || r.HasRemoved(learner.ID) {
			continue
		}
		gone, hold := m.predecessor(ctx, s, learner)
		if gone == "" && !hold {
			gone, hold = m.displacedMember(ctx, s, r)
		}
		if hold || !m.isReachable(ctx, learner) { // gossip may not have noticed that it is dead
			continue
		}
		change := roster.Change{Add: learner.ID, Remove: gone}
		if _, err := r.With(change); err == nil {
			return change, true
		}
	}
	return roster.Change{}, false
}

// hasSyncedMajority reports whether a majority of the members is live and synced. A new member
// catches up from so many before it is synced itself. If two were promoted at once without them,
// each could wait for the other for ever.
func hasSyncedMajority(s *Snapshot, r roster.Roster) bool {
	synced := s.count(func(m *Member) bool { return r.Has(m.ID) && m.Counted && m.Live && m.Synced })
	return synced > len(r.Members())/2
}

// predecessor returns the id of the member that a learner replaces, if any. hold means that the
// learner must wait until it is clear whether that member is alive or gone.
func (m *Membership) predecessor(ctx context.Context, s *Snapshot, learner Member) (gone string, hold bool) {
	for _, member := range s.Members {
		if !member.Counted || member.ID == m.cfg.ID || !replaces(learner, member, false) {
			continue
		}
		if m.isGone(member.ID) || m.isReplaced(ctx, learner, member) {
			return member.ID, false
		}
		if !m.isReachable(ctx, member) {
			return "", true // dead, but gossip has not noticed yet
		}
	}
	return anyVacancy(s), false
}

// isReplaced reports whether a member that gossip still considers alive must have ended: a new node
// has its name and answers at its address, and no live node reaches the member or has had a recent
// sign of it.
func (m *Membership) isReplaced(ctx context.Context, heir, member Member) bool {
	if !replaces(heir, member, true) || m.canReach(ctx, member.ID) {
		return false
	}
	reached, sure := m.probeIndirectly(ctx, member.ID, len(m.Snapshot().Members))
	return sure && !reached
}

// nextGhostRemoval returns the change that removes a node that another one has replaced, or a
// learner that has been gone for too long. A machine leaves one such node each time that it is
// wiped before its node counts, and so does a node that was only tried out. Without the removal,
// deletes would wait for them for ever.
func (m *Membership) nextGhostRemoval(ctx context.Context, r roster.Roster) (roster.Change, bool) {
	s := m.Snapshot()
	for _, ghost := range s.Members {
		if !ghost.Enrolled || r.HasRemoved(ghost.ID) || !m.isGone(ghost.ID) {
			continue
		}
		succeeded := m.isAnonymous(ghost) || !ghost.Counted && m.absentFor(ghost.ID) >= m.cfg.LearnerTime || slices.ContainsFunc(s.Members, func(heir Member) bool {
			return heir.ID != ghost.ID && heir.Counted && heir.Live && replaces(heir, ghost, r.Has(ghost.ID))
		})
		// Another node may have its name by chance. Then the node itself answers, although gossip
		// has not found it yet.
		if succeeded && !m.isReachable(ctx, ghost) {
			return roster.Change{Remove: ghost.ID}, true
		}
	}
	return roster.Change{}, false
}

// anonymousFor is for how many probe intervals the members wait for a learner of which only the id
// is known. That is far longer than gossip takes to spread its name.
const anonymousFor = 60

// isAnonymous reports whether only the id of a learner is known, and for long. Its disk was wiped,
// or it sent a single request and was never heard again, and all nodes that knew its name ended
// before they saved it.
func (m *Membership) isAnonymous(learner Member) bool {
	return !learner.Counted && learner.Address == "" && m.cfg.Now().Sub(learner.Since) >= anonymousFor*m.cfg.ProbeInterval
}

// replaces reports whether heir stands in the place of gone. With surely, it must have both the
// name and the address: two nodes may have the same name by chance, and addresses are reused.
// Otherwise one of both is sufficient, except for the address of a node that stopped in good order:
// that node is expected back, and Docker gives its address to the next container.
func replaces(heir, gone Member, surely bool) bool {
	sameAddress := heir.Address == gone.Address
	sameName := heir.Name == gone.Name || sameAddress && hostName(heir) == hostName(gone)
	if surely {
		return sameName && sameAddress
	}
	return sameName || sameAddress && gone.State != Stopped
}

// isReachable reports whether a node answers now, whatever gossip says about it.
func (m *Membership) isReachable(ctx context.Context, member Member) bool {
	_, err := m.call(ctx, member.ID, member.Address, message{Ping: true})
	return err == nil
}
