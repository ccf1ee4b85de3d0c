package membership

import (
	"context"
	"strings"
	"time"
)

// Neighbour is another node that this one should be able to reach.
type Neighbour struct {
	ID, Name, Address string
	// Live is Member.Live.
	Live bool
	// Replica is Member.Replica.
	Replica bool
	// Stopped reports that the node has announced its shutdown. It may have restarted since, with
	// settings that keep it from announcing that.
	Stopped bool
	// UDPBlocked reports that the node responds to requests, but not to gossip probes.
	UDPBlocked bool
}

// Neighbours returns all nodes that this node should be able to reach, in no particular order.
// These are the enrolled and the gossiping nodes, except removed nodes and replicas that have
// stopped. A joining node therefore has neighbours before its snapshot lists any. Replicas
// are neighbours of each other only while they gossip but fail requests, so the number of links grows
// linearly with the fleet.
//
// A node that is not enrolled is omitted if a node with a newer info has the same address, because
// a node gets a new id when it archives its data in order to join.
func (m *Membership) Neighbours() (all []Neighbour) {
	known := m.ledger.Knowledge()
	s := m.Snapshot()
	m.mu.Lock()
	defer m.mu.Unlock()
	last := make(map[string]int64)
	for _, p := range m.peers {
		last[p.info.Address] = max(last[p.info.Address], p.info.At)
	}
	for id, p := range m.peers {
		isSkipped := m.areReplicas(p) && (!p.gossiping || !p.unresponsive)
		if p.info.Address == "" || isSkipped || known.Roster.HasRemoved(id) {
			continue
		}
		if !known.HasEnrolled(id) && (!p.gossiping || p.info.At < last[p.info.Address]) {
			continue
		}
		member, _ := s.Member(id)
		if p.info.Stopped && (member.Replica || !known.HasEnrolled(id)) {
			continue
		}
		all = append(all, Neighbour{
			ID:         id,
			Name:       p.info.Name,
			Address:    p.info.Address,
			Live:       member.Live,
			Replica:    member.Replica,
			Stopped:    p.info.Stopped,
			UDPBlocked: p.isUDPBlocked(len(m.peers)+1, m.cfg.ProbeInterval, m.resumedAt),
		})
	}
	return all
}

// detectPause sets m.resumedAt if the previous round of maintenance started so long ago that this
// process may have been paused. It returns the current time.
func (m *Membership) detectPause(previousRound time.Time) time.Time {
	now := time.Now()
	if now.Sub(previousRound) > 5*m.cfg.ProbeInterval {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.resumedAt = now
	}
	return now
}

// fill makes a message larger than any packet on networks without jumbo frames.
var fill = strings.Repeat("full", 400)

// Check pings a node. The request and the response are padded to fill whole packets, so success
// also proves that large packets arrive. The result does not affect the node's state.
func (m *Membership) Check(ctx context.Context, id, address string) error {
	_, err := m.messenger.call(ctx, id, address, message{Ping: true, Fill: fill})
	return err
}
