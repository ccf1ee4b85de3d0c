package membership

import (
	"context"
	"net/netip"
	"slices"
	"strings"
)

// ownSeedsState has the cluster id and the configured seeds, once those have led to a node of that cluster.
const ownSeedsState = "own-seeds"

// trackOwnSeeds stops a cluster of one with data from discovering while its seed names lead away from it. They may
// lead to its successor. With other seeds in its configuration, the node looks for a cluster again. trackOwnSeeds
// must run before the seeds are dialed.
func (d *dialer) trackOwnSeeds(ctx context.Context, t dialTargets) {
	known := d.ledger.Knowledge()
	if known.Roster.IsZero() || !slices.ContainsFunc(d.cfg.Seeds, isHostName) {
		return
	}
	isOwn := slices.ContainsFunc(t.seeds, func(at netip.AddrPort) bool { return known.HasEnrolled(t.ids[at]) })
	if !isOwn && d.isOnlyMember() { // a router or a service address may lead back to this node
		isOwn = slices.Contains(mapConcurrently(t.seeds, func(at netip.AddrPort) bool {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			id, err := d.cfg.Link.Identify(ctx, at.String())
			return err == nil && known.HasEnrolled(id)
		}), true)
	}
	current := known.Roster.Cluster + " " + strings.Join(slices.Sorted(slices.Values(d.cfg.Seeds)), ",")
	if isOwn {
		if err := d.ownSeeds.store(d.cfg.Storage, current); err != nil {
			d.warnOnce("cannot record that the seeds lead to this cluster", err)
		}
	}
	d.view.setSeedsMoved(!isOwn && d.ownSeeds.text.Load() == current && d.cfg.hasClientWrites())
}

// setSeedsMoved records the result of trackOwnSeeds.
func (m *Membership) setSeedsMoved(haveMoved bool) {
	if m.haveSeedsMoved.Swap(haveMoved) != haveMoved {
		m.refresh()
	}
}
