package membership

import (
	"context"
	"strings"
)

// Neighbour is another node that this one should be able to reach.
type Neighbour struct {
	ID, Name, Address string
	// Live is Member.Live.
	Live bool
	// UDPBlocked reports that the node answers requests, but no packets.
	UDPBlocked bool
}

// Neighbours returns all nodes that this one should be able to reach, in no order. These are the
// enrolled nodes, except those that have announced that they stop, and all nodes that gossip and
// were not removed. So a joining node has neighbours before its snapshot shows any. Of several
// nodes at one address that are not enrolled, only the last one counts: a node that archives its
// data in order to join has a new id afterwards.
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
		if p.info.Address == "" || p.info.Stopped || known.Roster.HasRemoved(id) {
			continue
		}
		if !known.HasEnrolled(id) && (!p.gossiping || p.info.At < last[p.info.Address]) {
			continue
		}
		member, _ := s.Member(id)
		all = append(all, Neighbour{ID: id, Name: p.info.Name, Address: p.info.Address, Live: member.Live, UDPBlocked: p.isUDPBlocked(len(m.peers)+1, m.cfg.ProbeInterval)})
	}
	return all
}

// fill makes a message larger than any packet on networks without jumbo frames.
var fill = strings.Repeat("full", 400)

// Check sends a request to a node and waits for its answer. Both fill whole packets, so that an
// answer proves that such packets arrive. Check changes nothing, whatever its result.
func (m *Membership) Check(ctx context.Context, id, address string) error {
	_, err := m.call(ctx, id, address, message{Ping: true, Fill: fill})
	return err
}
