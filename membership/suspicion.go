package membership

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// suspicionPeriod is the number of probe intervals for which further suspicions about the same
	// node are ignored.
	suspicionPeriod = 5
	// maxSuspicions limits the suspicions that a node sends or forwards per suspicionPeriod. On an
	// overloaded machine many nodes respond late, and gossip about all of them would add to the
	// load.
	maxSuspicions = 10
)

// suspicions queues gossip broadcasts about members that do not respond. Each recipient probes the
// member itself. Nodes therefore detect a failure quickly without constantly pinging all other
// nodes.
type suspicions struct {
	queue memberlist.TransmitLimitedQueue // has its own lock
	// The fields below are guarded by Membership.mu.
	since time.Time // the start of the period that sent covers
	sent  int
}

// suspicionMessage is the first byte of a suspicion broadcast. The id of the suspected node
// follows.
const suspicionMessage = 'd'

// suspicion is the id of a suspected node. It implements memberlist.NamedBroadcast, so a newer
// suspicion replaces a queued one about the same node.
type suspicion string

// Invalidates implements memberlist.Broadcast.
func (d suspicion) Invalidates(other memberlist.Broadcast) bool { return d == other }

// Name implements memberlist.NamedBroadcast.
func (d suspicion) Name() string { return string(d) }

// Message implements memberlist.Broadcast.
func (d suspicion) Message() []byte { return append([]byte{suspicionMessage}, d...) }

// Finished implements memberlist.Broadcast.
func (d suspicion) Finished() {}

// broadcastSuspicion sends or forwards a suspicion about node id, subject to the rate limits. It
// reports whether the suspicion is new.
func (m *Membership) broadcastSuspicion(id string) (isNew bool) {
	isNew, send := m.recordSuspicion(id, time.Now())
	if send {
		m.suspicions.queue.QueueBroadcast(suspicion(id))
	}
	return isNew
}

// recordSuspicion records a suspicion about node id. It reports whether the suspicion is new, and
// whether to broadcast it.
func (m *Membership) recordSuspicion(id string, now time.Time) (isNew, send bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, known := m.peers[id]
	if !known || now.Sub(p.suspectedAt) < suspicionPeriod*m.cfg.ProbeInterval {
		return false, false
	}
	p.suspectedAt = now
	if now.Sub(m.suspicions.since) >= suspicionPeriod*m.cfg.ProbeInterval {
		m.suspicions.since = now
		m.suspicions.sent = 0
	}
	m.suspicions.sent++
	return true, m.suspicions.sent <= maxSuspicions
}

// knownNodeCount returns the number of nodes for memberlist's broadcast queue. The queue calls it
// with its own lock held, so it must take neither memberlist's lock nor m.mu.
func (m *Membership) knownNodeCount() int { return len(m.cached.Load().snapshot.Members) }

// NotifyMsg implements memberlist.Delegate. It handles suspicions, and ignores any message types
// that later releases add.
func (g gossipDelegate) NotifyMsg(b []byte) {
	if len(b) == 0 || b[0] != suspicionMessage {
		return
	}
	id := string(b[1:])
	if member, known := g.Snapshot().Member(id); known && g.broadcastSuspicion(id) && member.Live {
		g.cfg.OnSuspicion(id)
	}
}

// GetBroadcasts implements memberlist.Delegate.
func (g gossipDelegate) GetBroadcasts(overhead, limit int) [][]byte {
	return g.suspicions.queue.GetBroadcasts(overhead, limit)
}

const (
	// refusalPeriod is the number of probe intervals for which a node must refuse connections
	// before it can be marked failed ahead of gossip. Connections to a process that has exited are
	// refused immediately. Those to a frozen or starved process are not, because its kernel accepts
	// them.
	refusalPeriod = 2
	// indirectProbes is how many other live nodes, if there are that many, must confirm the
	// failure, like ping-req in SWIM. A firewall can also refuse connections.
	indirectProbes = 3
)

// failRefusingNodes marks nodes as presumed dead if they have refused connections for
// refusalPeriod, and other nodes cannot reach them either.
func (m *Membership) failRefusingNodes(ctx context.Context) {
	forAll(m.refusingNodes(), func(id string) {
		if reached, sure := m.messenger.probeIndirectly(ctx, id, indirectProbes); reached || !sure {
			return // gossip will decide
		}
		m.update(func() {
			if p, known := m.peers[id]; known && !p.firstRefusal.IsZero() {
				p.presumedDead = true
			}
		})
	})
}

// refusingNodes returns the ids of nodes that have refused connections for long enough without
// another sign of life.
func (m *Membership) refusingNodes() (ids []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, p := range m.peers {
		if m.areReplicas(p) {
			continue // gossip decides, or all replicas would ask the members about each other
		}
		long := p.lastRefusal.Sub(p.firstRefusal) >= refusalPeriod*m.cfg.ProbeInterval
		if long && !p.isGone() && !p.lastSignOfLife().After(p.firstRefusal) {
			ids = append(ids, id)
		}
	}
	return ids
}

// lastSignOfLife returns when the node last acknowledged a gossip probe or sent a request.
func (p *peer) lastSignOfLife() time.Time {
	return slices.MaxFunc([]time.Time{p.ackedAt, p.requestedAt}, time.Time.Compare)
}
