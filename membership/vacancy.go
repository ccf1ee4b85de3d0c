package membership

import (
	"context"
	"fmt"
	"slices"

	"github.com/protocol7/snakes/membership/roster"
)

// ErrVacated is returned by New instead of ErrRemoved, which it wraps, if the members have vacated
// this node's seat. No operator asked for that, so the node is expected to rejoin.
var ErrVacated = fmt.Errorf("%w because it was away or could not write for too long", ErrRemoved)

// isVacated reports whether r has replaced node id by a vacancy.
func isVacated(r roster.Roster, id string) bool {
	return slices.ContainsFunc(r.Added, func(added string) bool { return roster.IsVacancyOf(added, id) })
}

// mayVacate reports whether this node agrees that another one cannot receive or store tombstones. A
// majority must agree, so one broken link is not enough.
func (k *rosterKeeper) mayVacate(member Member) bool { return !member.Live || k.cannotStore(member) }

// Vacate invalidates the data of a node that is unreachable or cannot write, so that the other nodes
// need not keep tombstones for it. The node's id is removed as by Forget, but a vacancy with its name
// and address takes its seat, so N and the quorum do not change. When the node returns, it archives its
// data, joins with a new id and fills the vacancy. A learner has no seat and is simply removed.
//
// Unlike Forget, Vacate does not wait for Config.CanSpare. A vacancy never votes, so every majority
// of the new roster was already a majority of the old one.
//
// Errors: ErrMemberAlive, and ErrNoMajority as for Forget.
func (m *Membership) Vacate(ctx context.Context, id string) error {
	return m.keeper.vacate(ctx, id)
}

func (k *rosterKeeper) vacate(ctx context.Context, id string) error {
	member, known := k.view.Snapshot().Member(id)
	if !known {
		return nil // another member has already removed it
	}
	err := k.proposer.changeRoster(ctx, func(r roster.Roster) (roster.Change, bool) {
		change, needed := r.Vacate(id)
		current, _ := k.view.Snapshot().Member(id)
		return change, needed && k.mayVacate(current)
	})
	if err == nil && !k.ledger.Roster().HasRemoved(id) {
		return fmt.Errorf("%w: %s", ErrMemberAlive, member.Name)
	}
	return err
}

// describeVacancies gives each new vacancy in r the name, address and state of the member whose
// seat it holds. From then on they are saved and relayed like those of any member. The caller holds
// m.mu.
func (m *Membership) describeVacancies(r roster.Roster) {
	for _, vacancy := range r.Vacancies() {
		for id, p := range m.peers {
			if !roster.IsVacancyOf(vacancy, id) || !r.HasRemoved(id) {
				continue
			}
			if m.peers[vacancy] == nil {
				i := p.info
				i.Synced = false
				i.Draining = false
				i.Disk = ""
				i.Warmth = Warm
				m.mergeInfo(vacancy, i, "")
			}
			if entry := m.states[id]; entry.state == Failed || entry.state == Stopped {
				m.states[vacancy] = entry
			}
		}
	}
}

// anyVacancy returns the id of a vacancy in the roster in force, or "". A learner that replaces no
// member fills any vacancy, because the vacated node may have returned with a different name and
// address.
func anyVacancy(s *Snapshot) string {
	for _, member := range s.Members {
		if member.Counted && member.Vacant {
			return member.ID
		}
	}
	return ""
}

// Past reports whether the node with the given id has ever been a member of this cluster, and whether its seat
// was vacated.
func (m *Membership) Past(id string) (wasMember, wasVacated bool) {
	r := m.ledger.Roster()
	return slices.Contains(r.Added, id), r.HasRemoved(id) && isVacated(r, id)
}
