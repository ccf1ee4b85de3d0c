package membership

import "context"

// IsListening reports whether this node is going to bootstrap a cluster in AwaitInvitation; see
// Config.MayBeExpected.
func (m *Membership) IsListening() bool { return m.joiner.isListening.Load() }

// AwaitInvitation bootstraps the cluster of a node that IsListening, as soon as a member of another cluster expects it,
// and otherwise after two and a half probe intervals. In the first case, the new cluster is suspended from the start.
// If ctx is done first, the node stays without a cluster. It does nothing on any other node.
//
// The caller must call it before Start, and deliver messages to HandleMessage meanwhile. The node does not gossip yet,
// so it can neither join other new nodes nor count as one of their founders.
func (m *Membership) AwaitInvitation(ctx context.Context) error {
	if !m.IsListening() {
		return nil
	}
	// The members need one interval to miss the previous process, and invite once per interval.
	limited, cancel := context.WithTimeout(ctx, m.cfg.ProbeInterval*5/2)
	defer cancel()
	for m.joiner.currentInvitations().AsMemberBy == "" && pause(limited, m.cfg.ProbeInterval/50) {
	}
	if ctx.Err() != nil {
		return nil
	}
	m.joiner.isListening.Store(false)
	return m.joiner.findCluster(ctx)
}
