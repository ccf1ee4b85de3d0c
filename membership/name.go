package membership

import (
	"context"
	"fmt"
	"strings"
)

// uniqueName returns the name of node id if other nodes have the same name.
func uniqueName(name, id string) string { return fmt.Sprintf("%.56s-%.6s", name, id) }

// hostName returns the name of a node without the suffix of uniqueName.
func hostName(m Member) string { return strings.TrimSuffix(m.Name, fmt.Sprintf("-%.6s", m.ID)) }

// avoidDuplicateName appends a part of the node id to this node's name, if the name was not chosen
// and another reachable node has it. This happens at most once, and the name is kept (see
// loadMembers), so that people find the same name in all logs. The newer node gives way; a member
// therefore waits for as long as a newcomer may need to do so.
func (m *Membership) avoidDuplicateName(ctx context.Context) {
	s := m.Snapshot()
	self, _ := s.Member(m.cfg.ID)
	if !m.cfg.NameFromHost || !self.Enrolled || self.Name != m.cfg.Name {
		return
	}
	for _, other := range s.Members {
		same := other.Name == self.Name
		if !self.Counted {
			// Several nodes have this host name already. One of them may be away now, and must not
			// be taken for an earlier node on this machine.
			same = same || other.Name == uniqueName(self.Name, other.ID)
		}
		settling := self.Counted && m.cfg.Now().Sub(other.Since) < newcomerTime*m.cfg.ProbeInterval
		// A dead node may be an earlier one on this machine.
		if other.ID == self.ID || !same || settling || m.isGone(other.ID) || !m.isReachable(ctx, other) {
			continue
		}
		m.update(func() { m.self.Name = uniqueName(m.cfg.Name, m.cfg.ID) })
		m.logger.Info("renamed this node because another node has the same host name", "node", m.Name(), "other", other.Name, "address", other.Address)
		return
	}
}

// Name returns the name of this node: Config.Name, with a suffix if avoidDuplicateName has added
// one.
func (m *Membership) Name() string {
	self, _ := m.Snapshot().Member(m.cfg.ID)
	return self.Name
}
