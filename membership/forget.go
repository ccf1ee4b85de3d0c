package membership

import (
	"context"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// MinMembers is the number of members below which automatic removal never shrinks a cluster. A
// cluster of two cannot tolerate a failure.
const MinMembers = 3

// removal is a member that is to be removed automatically from a roster.
type removal struct {
	member Member
	roster roster.Roster
	// message is logged once the member is removed.
	message string
}

// runForgetting removes members that Config.ForgetAfter or Config.ClusterSize selects, one at a
// time, until ctx is done.
func (m *Membership) runForgetting(ctx context.Context) {
	for m.awaitChange(ctx, m.forgetSignal) {
		if due, found := m.nextRemoval(ctx, m.ledger.Roster()); found {
			if err := m.forgetAutomatically(ctx, due); err != nil && ctx.Err() == nil {
				m.logger.Debug("cannot forget member yet", "node", due.member.Name, "error", err)
			}
		}
	}
}

// nextRemoval returns a member that this node should remove from r now. Nodes with a higher
// maintenanceRank wait a little longer, so that the first one acts alone if it is configured to.
func (m *Membership) nextRemoval(ctx context.Context, r roster.Roster) (due removal, found bool) {
	rank, isMember := m.maintenanceRank()
	if !isMember || len(r.Members()) <= MinMembers || m.checkCanChange() != nil {
		return removal{}, false
	}
	delay := time.Duration(rank) * 5 * m.cfg.ProbeInterval
	for _, member := range downMembers(m.Snapshot(), r) {
		if m.cfg.ForgetAfter > 0 && member.State == Failed && m.absentFor(member.ID) >= m.cfg.ForgetAfter+delay {
			return removal{member, r, "member forgotten, because it failed long ago"}, true
		}
	}
	member, found := m.findSurplus(ctx, r, delay)
	return removal{member, r, "member forgotten, because it is down and the cluster is above its size"}, found
}

// forgetAutomatically is Forget without an operator. It does nothing if the roster changes
// meanwhile, because both the reason for the removal and the result of Config.CanSpare depend on
// the roster.
func (m *Membership) forgetAutomatically(ctx context.Context, due removal) error {
	id := due.member.ID
	if err := m.awaitCanSpare(ctx); err != nil {
		return err
	}
	absence := m.absentFor(id)
	err := m.changeRoster(ctx, func(r roster.Roster) (roster.Change, bool) {
		return roster.Change{Remove: id}, r.Equal(due.roster) && m.isGone(id)
	})
	if err == nil && m.ledger.Roster().HasRemoved(id) {
		m.logger.Warn(due.message, "node", due.member.Name, "id", id, "missed", absence.Round(time.Second))
	}
	return err
}
