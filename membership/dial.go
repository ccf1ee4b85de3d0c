package membership

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// errUnexpectedNode means that the node at a dialed address is not one that this node looks for.
var errUnexpectedNode = errors.New("an unexpected node is at that address")

// dialNode identifies the node at an address, and joins its gossip if it is enrolled or leads to a
// cluster that this node may join. Addresses are reused, so a member's address may now belong to a
// node of another cluster. Such a node only receives a ping.
func (d *dialer) dialNode(ctx context.Context, at netip.AddrPort, isSeed bool) (id string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	id, err = d.cfg.Link.Identify(ctx, at.String())
	discovering := d.view.ownInfo().Discovering
	switch {
	case err == nil && id == d.cfg.ID:
		return id, d.clones.resolveDuplicate(ctx, at.String(), isSeed)
	case err == nil && d.ledger.Knowledge().HasEnrolled(id):
		if current, elsewhere := d.gossipsElsewhere(ctx, id, at); elsewhere {
			// Either the node has several addresses, or a clone is running at this one. Only the
			// node itself can distinguish the two. If the call fails, the next round repeats it.
			if isSeed {
				_, _ = d.messenger.call(ctx, id, current, message{Ping: true, Duplicate: at.String()})
			}
			return id, nil
		}
	case err == nil && discovering:
		err = d.followSeed(ctx, id, at.String(), isSeed)
	case err == nil && !d.view.isGone(id):
		// The node is joining this cluster and already gossips, but this node's address has
		// changed.
	case err == nil:
		err = d.foreign.pingStranger(ctx, id, at.String(), nil)
		if errors.Is(err, ErrOtherCluster) || errors.Is(err, errOtherName) {
			d.warnOnce("a node of another cluster is at the address of a member or seed; "+
				"if it lost its data directory, restart it with --join", fmt.Errorf("%w: %s", err, at))
		}
		if err == nil && isSeed {
			d.mergeRosterOf(ctx, id, at.String())
		}
		return id, errUnexpectedNode
	}
	if err != nil && !(isSeed && discovering) {
		return id, err
	}
	// A discovering node joins a seed even after an error. memberlist rejects incompatible nodes,
	// and its errors are the most specific.
	_, err = d.gossip.gossipList().Join([]string{at.String()})
	return id, err
}

// mergeRosterOf merges the roster of a seed that is not enrolled, if it has the same cluster id.
// This reunites a cluster whose nodes joined two clones of its first member concurrently. The next
// round dials the members that this node has learned about.
func (d *dialer) mergeRosterOf(ctx context.Context, id, address string) {
	if a, err := d.messenger.call(ctx, id, address, message{Update: &rosterUpdate{}}); err == nil && a.Update != nil {
		d.view.mergeUpdateOrLog(*a.Update)
	}
}

// followSeed requests the roster of the node at address, and records the node as joinable if it is a
// seed, has no cluster, or is in this node's previous cluster.
func (d *dialer) followSeed(ctx context.Context, id, address string, isSeed bool) error {
	a, err := d.messenger.call(ctx, id, address, message{Update: &rosterUpdate{}})
	if err != nil {
		return err
	}
	cluster := ""
	if a.Update != nil {
		cluster = a.Update.Knowledge.Roster.Cluster
		if err := d.clones.checkID(ctx, id, address, a.Update.Knowledge); err != nil {
			return err
		}
	}
	if !isSeed && cluster != "" && !d.wasIn(cluster) {
		return errUnexpectedNode
	}
	d.view.addJoinable(id, cluster)
	return nil
}

// gossipsElsewhere returns the advertised address of node id, and reports whether the node is
// responding there although it differs from address.
func (d *dialer) gossipsElsewhere(
	ctx context.Context, id string, address netip.AddrPort,
) (current string, elsewhere bool) {
	p, _ := d.view.peerOf(id)
	if p.isGone() || p.unresponsive {
		return p.info.Address, false
	}
	return p.info.Address, !slices.Contains(d.resolveNode(ctx, id, p.info.Address), address)
}
