package membership

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership/internal/formation"
)

// invitation tells a node outside the cluster why a member has dialed its address. The node may have
// replaced a seed or a member whose disk was lost. Package formation decides how it reacts.
type invitation struct {
	// IsSeed reports whether the address is one of the member's seeds.
	IsSeed bool `json:"seed,omitempty"`
}

// runInviter looks for new processes at the addresses of missing seeds and members once per
// Config.ProbeInterval, until ctx is done. A round of runDiscovery is too rare and can take too long to
// reach an empty node before that bootstraps a cluster.
func (d *dialer) runInviter(ctx context.Context) {
	ticker := time.NewTicker(d.cfg.ProbeInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		var sending sync.WaitGroup
		for at, i := range d.planInvitations(ctx) {
			sending.Go(func() { d.invite(ctx, at, i) })
		}
		sending.Wait()
	}
}

// planInvitations returns the invitation for each address at which a node is missing. Only members invite.
func (d *dialer) planInvitations(ctx context.Context) map[netip.AddrPort]invitation {
	if self := d.view.ownInfo(); !self.Counted || self.Discovering {
		return nil
	}
	var missing []Member
	var occupied []string
	for _, member := range d.view.Snapshot().Members {
		if member.Live {
			occupied = append(occupied, member.Address)
		} else if member.Enrolled && !member.Replica && d.isSilent(member.ID) {
			missing = append(missing, member)
		}
	}
	round := d.joiner.round.Load()
	if len(missing) == 0 && round != nil && len(round.Failures) == 0 {
		return nil
	}
	plan := make(map[netip.AddrPort]invitation)
	for _, seed := range d.resolveSeeds(ctx).seeds {
		if !slices.Contains(occupied, seed.String()) {
			plan[seed] = invitation{IsSeed: true}
		}
	}
	return plan
}

// isSilent reports whether node id has shown no recent sign of life. Otherwise it is only slow.
func (d *dialer) isSilent(id string) bool {
	p, _ := d.view.peerOf(id)
	return time.Since(p.lastSignOfLife()) >= d.cfg.ProbeInterval
}

// invite sends an invitation to the node at an address, unless that node is enrolled. The next attempt
// follows soon, and runDiscovery reports the errors.
func (d *dialer) invite(ctx context.Context, at netip.AddrPort, i invitation) {
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	id, err := d.cfg.Link.Identify(limited, at.String())
	if err == nil && !d.ledger.Knowledge().HasEnrolled(id) {
		_ = d.foreign.pingStranger(ctx, id, at.String(), &i)
	}
}

// receivedInvitations records the invitations from members of other clusters. It is safe for concurrent use.
type receivedInvitations struct {
	mu     sync.Mutex // guards the fields below
	asSeed invitationSeries
}

// invitationSeries is a sequence of invitations without a long gap.
type invitationSeries struct {
	foreignContact
	from string // the address of the latest sender
}

// extend adds an invitation, and reports whether it starts a new series.
func (s *invitationSeries) extend(from string, maxGap time.Duration) (isNew bool) {
	isNew = time.Since(s.last) >= maxGap
	s.from = from
	s.last = time.Now()
	if isNew {
		s.first = s.last
	}
	return isNew
}

// recordInvitation records an invitation from the member h, and reports whether the decision may have changed.
func (j *joiner) recordInvitation(h Hello, i invitation) (isNew bool) {
	if h.ClusterID == j.ledger.Roster().Cluster || validAddress(h.Address) != nil {
		return false
	}
	j.invitations.mu.Lock()
	defer j.invitations.mu.Unlock()
	return i.IsSeed && j.invitations.asSeed.extend(h.Address, j.contactTimeout())
}

// currentInvitations returns the invitations that have not expired.
func (j *joiner) currentInvitations() (current formation.Invitations) {
	j.invitations.mu.Lock()
	defer j.invitations.mu.Unlock()
	if s := j.invitations.asSeed; time.Since(s.last) < j.contactTimeout() {
		current.AsSeedBy = s.from
	}
	return current
}
