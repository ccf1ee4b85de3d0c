package membership

import (
	"context"
	"slices"
	"sync"
)

// AwaitTurnToLeave waits until no other member is leaving, and makes the others wait until
// EndTurnToLeave or Leave. A member rejects writes while it hands over its data, so many that did so
// concurrently would leave too few for a quorum. The only error is that of ctx.
//
// This is Burns' one-bit mutual exclusion: a member claims the turn, withdraws for a claim with a
// lower id, and proceeds once nobody else has a claim. A member that does not respond has none.
// That is safe, because turns only protect availability.
func (m *Membership) AwaitTurnToLeave(ctx context.Context) error {
	return m.leaver.awaitTurn(ctx)
}

func (l *leaver) awaitTurn(ctx context.Context) error {
	for {
		l.claimsTurn.Store(true)
		rivals := l.findClaimants(ctx, l.view.Snapshot().Members)
		if len(rivals) == 0 {
			return ctx.Err()
		}
		rivals = slices.DeleteFunc(rivals, func(rival Member) bool { return rival.ID > l.cfg.ID })
		l.claimsTurn.Store(len(rivals) == 0)
		for {
			if !pause(ctx, l.cfg.ProbeInterval/20) {
				return ctx.Err()
			}
			if rivals = l.findClaimants(ctx, rivals); len(rivals) == 0 {
				break
			}
		}
	}
}

// EndTurnToLeave lets other members leave after this node has decided to stay.
func (m *Membership) EndTurnToLeave() { m.leaver.claimsTurn.Store(false) }

// findClaimants returns the live members among candidates that claim the turn to leave.
func (l *leaver) findClaimants(ctx context.Context, candidates []Member) (claimants []Member) {
	var mu sync.Mutex // guards claimants
	forAll(candidates, func(member Member) {
		if member.ID == l.cfg.ID || !member.Counted || !member.Live {
			return
		}
		if a, err := l.messenger.call(ctx, member.ID, member.Address, message{Ping: true}); err == nil && a.ClaimsTurn {
			mu.Lock()
			defer mu.Unlock()
			claimants = append(claimants, member)
		}
	})
	return claimants
}
