package membership

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// suspicionPeriod is for how many probe intervals another suspicion about the same node is
	// ignored.
	suspicionPeriod = 5
	// maxSuspicions is how many suspicions a node sends or forwards within a suspicionPeriod. On an
	// overloaded machine many nodes answer late, and gossip about all of them would add to the
	// load.
	maxSuspicions = 10
)

// suspicions are broadcasts by gossip about members that do not answer. A node that gets one checks
// the member itself. So a node need not ping all others all the time to notice soon which of them
// is gone.
type suspicions struct {
	queue memberlist.TransmitLimitedQueue // has its own lock
	// The fields below are guarded by Membership.mu.
	since time.Time // when counting sent began
	sent  int
}

// suspicionMessage is the first byte of the message; the id of the node that does not answer
// follows.
const suspicionMessage = 'd'

// suspicion implements memberlist.NamedBroadcast for a node id. A newer one about the same node
// replaces it.
type suspicion string

// Invalidates implements memberlist.Broadcast.
func (d suspicion) Invalidates(other memberlist.Broadcast) bool { return d == other }

// Name implements memberlist.NamedBroadcast.
func (d suspicion) Name() string { return string(d) }

// Message implements memberlist.Broadcast.
func (d suspicion) Message() []byte { return append([]byte{suspicionMessage}, d...) }

// Finished implements memberlist.Broadcast.
func (d suspicion) Finished() {}

// broadcastSuspicion tells other nodes that node id does not answer, or forwards that. It reports
// whether the suspicion is new.
func (m *Membership) broadcastSuspicion(id string) (isNew bool) {
	isNew, send := m.recordSuspicion(id, time.Now())
	if send {
		m.suspicions.queue.QueueBroadcast(suspicion(id))
	}
	return isNew
}

// recordSuspicion records that node id does not answer another one. It returns whether that is new,
// and whether to broadcast it.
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

// clusterSize returns the number of nodes for memberlist's queue. The queue calls it with its own
// lock held, so it must not take the lock of memberlist, which calls this package with that lock
// held, nor the lock of this package.
func (m *Membership) clusterSize() int { return len(m.cached.Load().snapshot.Members) }

// NotifyMsg implements memberlist.Delegate. The message is a suspicion, or unknown because a later
// release has sent it.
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
	// refusalPeriod is for how many probe intervals a node must refuse connections before it can be
	// reported as failed without gossip. A process that gets no CPU time, or is frozen, refuses
	// none, because its kernel accepts them. A process that has ended refuses them at once, while
	// gossip takes its time to be sure.
	refusalPeriod = 2
	// indirectProbes is how many other nodes are asked whether they reach such a node (as with
	// ping-req in SWIM). Firewalls refuse connections, too.
	indirectProbes = 3
)

// failRefusingNodes reports nodes as failed that have refused connections for some time, unless
// there is any sign that they run.
func (m *Membership) failRefusingNodes(ctx context.Context) {
	forAll(m.refusingNodes(), func(id string) {
		if reached, sure := m.probeIndirectly(ctx, id, indirectProbes); reached || !sure {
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
		long := p.lastRefusal.Sub(p.firstRefusal) >= refusalPeriod*m.cfg.ProbeInterval
		if long && !p.isGone() && !p.lastSign().After(p.firstRefusal) {
			ids = append(ids, id)
		}
	}
	return ids
}

// lastSign returns when a node last showed that it runs, other than by answering a request.
func (p *peer) lastSign() time.Time {
	return slices.MaxFunc([]time.Time{p.ackedAt, p.requestedAt}, time.Time.Compare)
}

// probeIndirectly asks up to limit live members whether they reach node id. sure is true if all of
// them have answered.
func (m *Membership) probeIndirectly(ctx context.Context, id string, limit int) (reached, sure bool) {
	others := slices.DeleteFunc(slices.Clone(m.Snapshot().Members), func(member Member) bool {
		return member.ID == id || member.ID == m.cfg.ID || !member.Live
	})
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	others = others[:min(len(others), limit)]
	var yes, no atomic.Int32
	forAll(others, func(member Member) {
		switch a, err := m.call(ctx, member.ID, member.Address, message{Reach: id}); {
		case err != nil:
		case a.Reached:
			yes.Add(1)
		default:
			no.Add(1)
		}
	})
	return yes.Load() > 0, int(yes.Load()+no.Load()) == len(others)
}

// canReach reports whether node id runs, for another member that the node has refused for some
// time.
func (m *Membership) canReach(ctx context.Context, id string) bool {
	p, known := m.peerOf(id)
	recentSign := time.Since(p.lastSign()) < m.cfg.ProbeInterval // after it began to refuse the other member
	if !known || recentSign {
		return recentSign
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout/2) // because the other member waits
	defer cancel()
	member, known := m.Snapshot().Member(id)
	return known && m.isReachable(ctx, member)
}
