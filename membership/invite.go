package membership

import (
	"context"
	"fmt"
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
	// Names has the names of the missing members at the address, with and without the suffix of uniqueName.
	Names []string `json:"names,omitempty"`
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
		} else if member.Counted && d.isMissing(member) {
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
	for i, addresses := range d.resolveMembers(ctx, missing) {
		for _, at := range addresses {
			plan[at] = invitation{plan[at].IsSeed, append(plan[at].Names, missing[i].Name, hostName(missing[i]))}
		}
	}
	return plan
}

// isMissing reports whether a member that is not live is neither just slow nor about to start gossiping.
func (d *dialer) isMissing(member Member) bool {
	p, _ := d.view.peerOf(member.ID)
	isNewcomer := member.State == Suspect && p.metAt.IsZero()
	return !isNewcomer && time.Since(p.lastSignOfLife()) >= d.cfg.ProbeInterval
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
	mu               sync.Mutex // guards the fields below
	asSeed, asMember invitationSeries
}

// invitationSeries is a sequence of invitations without a long gap.
type invitationSeries struct {
	foreignContact
	from string // the address of the latest sender
}

// extend adds an invitation, and reports whether it starts a new series.
func (s *invitationSeries) extend(from string, maxGap time.Duration) (isNew bool) {
	isNew = time.Since(s.last) >= maxGap
	s.last = time.Now()
	if isNew {
		s.first = s.last
	}
	s.from = from
	return isNew
}

// recordInvitation records an invitation from the member h, and reports whether the decision may have changed.
func (j *joiner) recordInvitation(h Hello, i invitation) (isNew bool) {
	if h.ClusterID == j.ledger.Roster().Cluster || validAddress(h.Address) != nil {
		return false
	}
	j.invitations.mu.Lock()
	defer j.invitations.mu.Unlock()
	isNewSeed := i.IsSeed && j.invitations.asSeed.extend(h.Address, j.contactTimeout())
	isNewMember := slices.Contains(i.Names, j.cfg.Name) && j.invitations.asMember.extend(h.Address, j.contactTimeout())
	return isNewSeed || isNewMember
}

// currentInvitations returns the invitations that have not expired.
func (j *joiner) currentInvitations() (current formation.Invitations) {
	j.invitations.mu.Lock()
	defer j.invitations.mu.Unlock()
	if s := j.invitations.asSeed; time.Since(s.last) < j.contactTimeout() {
		current.AsSeedBy = s.from
	}
	if s := j.invitations.asMember; time.Since(s.last) < j.contactTimeout() {
		current.AsMemberBy = s.from
		current.AsMemberSince = s.first
	}
	return current
}

// recordSuspension sets Snapshot.Suspension and logs its changes. reason may be nil.
func (j *joiner) recordSuspension(reason error) {
	before := j.suspension.Load()
	if fmt.Sprint(reason) == fmt.Sprint(before) {
		return
	}
	j.suspension.Store(reason)
	j.view.refresh()
	if before == nil {
		j.logger.Error("rejecting requests above level one", "reason", reason)
	} else if reason == nil {
		j.logger.Info("no longer rejecting requests above level one")
	}
}
