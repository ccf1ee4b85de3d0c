package membership

import (
	"context"
	"fmt"
	"strings"
)

// uniqueName appends the start of a node id to name, within the limit of 63 characters.
func uniqueName(name, id string) string { return fmt.Sprintf("%.56s-%.6s", name, id) }

// hostName returns the name of a node without the suffix of uniqueName.
func hostName(m Member) string { return strings.TrimSuffix(m.Name, fmt.Sprintf("-%.6s", m.ID)) }

// avoidDuplicateName appends part of the node id to this node's name, if the name comes from the
// host name and another reachable node has it too. This happens at most once, and loadMembers
// restores the new name, so that it is the same in all logs. The newer node should be the one to
// rename itself, so a member first waits for newcomerTime.
func (m *Membership) avoidDuplicateName(ctx context.Context) {
	s := m.Snapshot()
	self, _ := s.Member(m.cfg.ID)
	if !m.cfg.NameFromHost || !self.Enrolled || self.Name != m.cfg.Name {
		return
	}
	for _, other := range s.Members {
		same := other.Name == self.Name
		if !self.Counted {
			// A renamed node shows that several machines have this host name. The node with the
			// plain name may be away, and this node must not replace it.
			same = same || other.Name == uniqueName(self.Name, other.ID)
		}
		settling := self.Counted && m.cfg.Now().Sub(other.Since) < newcomerTime*m.cfg.ProbeInterval
		// An unreachable node may be this node's predecessor on the same machine.
		if other.ID == self.ID || !same || settling || m.isGone(other.ID) || !m.messenger.isReachable(ctx, other) {
			continue
		}
		m.update(func() { m.self.Name = uniqueName(m.cfg.Name, m.cfg.ID) })
		m.logger.Info("renamed this node because another node has the same host name",
			"node", m.Name(), "other", other.Name, "address", other.Address)
		return
	}
}

// Name returns the name of this node: Config.Name, with a suffix if avoidDuplicateName has added
// one.
func (m *Membership) Name() string {
	self, _ := m.Snapshot().Member(m.cfg.ID)
	return self.Name
}
