package membership

import (
	"context"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// minMembers is how many members automatic removal leaves, because two could not lose another one.
const minMembers = 3

// runForgetting removes members that have been failed for Config.ForgetAfter, one after the other,
// until ctx ends.
func (m *Membership) runForgetting(ctx context.Context) {
	for pause(ctx, m.cfg.ProbeInterval) {
		if failed, found := m.findOverdue(); found {
			if err := m.forgetOverdue(ctx, failed); err != nil && ctx.Err() == nil {
				m.logger.Debug("cannot forget failed member yet", "node", failed.Name, "error", err)
			}
		}
	}
}

// findOverdue returns a member that failed long enough ago to be forgotten. Members with a higher
// maintenanceRank wait a little longer. So the first one does it alone, if it is configured to.
func (m *Membership) findOverdue() (failed Member, found bool) {
	s := m.Snapshot()
	rank, isMember := m.maintenanceRank()
	if !isMember || s.Known() <= minMembers {
		return Member{}, false
	}
	wait := m.cfg.ForgetAfter + time.Duration(rank)*5*m.cfg.ProbeInterval
	for _, member := range s.Members {
		if member.Counted && member.State == Failed && m.absentFor(member.ID) >= wait {
			return member, true
		}
	}
	return Member{}, false
}

// forgetOverdue is Forget without an operator. If others change the roster meanwhile, it checks
// again whether the member is to be removed.
func (m *Membership) forgetOverdue(ctx context.Context, failed Member) error {
	if err := m.checkCanChange(); err != nil {
		return err
	}
	if err := m.awaitCanSpare(ctx); err != nil {
		return err
	}
	absence := m.absentFor(failed.ID)
	err := m.changeRoster(ctx, func(r roster.Roster) (roster.Change, bool) {
		return roster.Change{Remove: failed.ID}, r.Has(failed.ID) && len(r.Members()) > minMembers && m.isGone(failed.ID)
	})
	if err == nil && m.ledger.Roster().HasRemoved(failed.ID) {
		m.logger.Warn("member forgotten, because it failed long ago", "node", failed.Name, "id", failed.ID, "missed", absence.Round(time.Second))
	}
	return err
}
