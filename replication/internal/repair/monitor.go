package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/version"
)

// Interval is the time between two rounds of a Monitor, give or take a quarter. See contact for
// which peers are asked in one. Lower, and the Monitor notices sooner that peers freeze and return,
// at more traffic.
const Interval = 1 * time.Second

// Monitor is the failure detector: it exchanges Status with every other member again and again,
// live or not, so it also notices when a silent peer is back. The exchanges show how far each peer
// has got. Safe for concurrent use.
type Monitor struct {
	cfg  config
	wake wait.Signal // a peer is to be asked at once
	// heard is called after each exchange with what this node and the peer reported, for several peers
	// at a time. It must not block. The peer's seen set is there and must not be changed.
	heard func(id string, local, remote kv.Status)

	*peers
}

func newMonitor(cfg config) *Monitor {
	return &Monitor{cfg: cfg, wake: make(wait.Signal, 1), peers: &peers{byID: make(map[string]*peer)}}
}

// Run monitors until ctx ends, and returns when all that it started has ended. It is called once.
func (m *Monitor) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	var isSkewed bool
	nextRound := time.Now()
	for {
		now := time.Now()
		isRound := !now.Before(nextRound)
		if isRound {
			// Jitter keeps nodes that started together from asking each other at the same moments.
			nextRound = now.Add(Interval*3/4 + rand.N(Interval/2+1))
		}
		for _, id := range m.beginExchanges(now, isRound) {
			running.Go(func() { m.exchangeWith(ctx, id) })
		}
		m.updateClockBounds()
		if skew, peers := m.wallSkew(); peers >= 2 {
			m.cfg.Replica.Time.SetSkew(skew)
		}
		if err := m.Skew(); (err != nil) != isSkewed {
			if isSkewed = err != nil; isSkewed {
				m.cfg.Logger.Warn("wall clock differs from the peers' clocks", "error", err)
			} else {
				m.cfg.Logger.Info("wall clock agrees with the peers' clocks")
			}
		}
		pause := time.Until(nextRound)
		if !m.Checked() {
			pause = min(pause, Interval/10) // to notice new members, which this node has to compare with
		}
		if m.wake.Await(ctx, pause) != nil {
			return
		}
	}
}

// beginExchanges returns the ids of the peers to ask now, and marks them as being asked.
func (m *Monitor) beginExchanges(now time.Time, isRound bool) []string {
	view := m.cfg.Members.View()
	local := m.cfg.Replica.Seen()
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.byID, func(id string, _ *peer) bool { _, known := view.Member(id); return !known })
	for _, member := range view.Members {
		if member.ID != view.Self {
			p := m.peer(member.ID)
			p.lag.update(local, p.seen, now)
			p.counts = view.Counts(member.ID)
			p.isSynced = member.Synced
		}
	}
	ids := choosePeers(m.byID, now, isRound)
	for _, id := range ids {
		m.byID[id].isAsking = true
		m.byID[id].isUrgent = false
	}
	return ids
}

// Urge asks the given peers out of turn, though not more often than in each interval, because their
// state may have changed. It does not block.
func (m *Monitor) Urge(ids ...string) {
	m.mu.Lock()
	for _, id := range ids {
		if p := m.byID[id]; p != nil { // any other is asked anyway
			p.isUrgent = true
		}
	}
	m.mu.Unlock()
	m.wake.Send()
}

// exchangeWith does one exchange and records whether the peer answered.
func (m *Monitor) exchangeWith(ctx context.Context, id string) {
	hasAnswered := m.exchange(ctx, id)
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peer(id)
	p.isAsking = false
	p.askedAt = now
	if hasAnswered {
		p.answeredAt = now
		p.heardAt = now
	}
}

// exchange does one exchange, records the answer, and reports whether that made sense.
func (m *Monitor) exchange(ctx context.Context, id string) bool {
	callCtx, cancel := context.WithTimeout(ctx, kv.DefaultSilence)
	defer cancel()
	local := m.cfg.Replica.Seen()
	status := m.cfg.Replica.OwnStatus()
	status.SeenHash = local.Checksum()
	m.mu.Lock()
	p := m.peer(id)
	status.Recall = !p.isCompared()
	if p.seen == nil || p.seen.Hash() != local.Hash() {
		status.Seen = local // the peer probably lacks it, and would have to ask for it
	}
	m.mu.Unlock()

	began := time.Now()
	sent := m.cfg.Replica.Time.Read()
	remote, err := m.cfg.Peers.Exchange(callCtx, id, status)
	clock := m.cfg.Replica.Time.Read()
	if ctx.Err() != nil {
		return false
	}
	if err == nil && status.Recall && remote.Recalled == nil {
		err = fmt.Errorf("%w: the response omits the writes that this node reported", kv.ErrNonsense)
	}
	if err != nil {
		m.reportFailure(id, began, err)
		return false
	}
	if remote.Seen == nil {
		remote.Seen = local // as it was sent; a newer set would hide what the peer lacks
	}
	if m.provesOldCopy(id, remote) {
		return false
	}
	rtt := clock.Up - sent.Up
	m.cfg.Coordinator.ObserveLatency(id, rtt)
	m.mu.Lock()
	p = m.peer(id)
	p.update(remote, clock.Wall)
	p.answeredAt = time.Now()
	p.status.RTT = rtt
	m.updateClock(p, remote.Wall, clock, rtt)
	m.mu.Unlock()
	m.cfg.Members.Answered(id)
	m.recordReport(id, status, remote)
	return true
}

// reportFailure reports to Members what a failed exchange says about a peer.
func (m *Monitor) reportFailure(id string, began time.Time, err error) {
	switch isLate := errors.Is(err, context.DeadlineExceeded); {
	case kv.IsOfDisk(err):
		m.cfg.Members.Answered(id)
	case isLate && (m.cfg.Coordinator.IsBehind(began) || !m.cfg.Peers.Silent(id, began)):
		// One of the two nodes is overloaded: the peer is slow, not gone.
	default:
		m.cfg.Members.Failed(id, began, err)
	}
}

// Answer answers an exchange that node from began. What that node reports counts here as if this
// node had asked, so that the two need one exchange and not two.
func (m *Monitor) Answer(from string, remote kv.Status) kv.Status {
	if m.cfg.Members.View().IsOnlyMember() {
		// The peer is a learner, and takes this node's time over. An exchange that this node begins
		// would show that, too, but the roster may grow before there is one.
		m.cfg.Replica.Time.SetAgreed()
	}
	answer := m.cfg.Replica.Status(from, remote)
	local := m.cfg.Replica.Seen()
	if remote.Seen == nil && remote.SeenHash == local.Checksum() {
		remote.Seen = local
	}
	now := time.Now()
	m.mu.Lock()
	p := m.byID[from]
	if p != nil {
		m.recordWall(p, remote.Wall)
	}
	if p == nil || !p.isCompared() || p.isSilent() {
		// The peer is new or back. Before anything of it counts, this node compares its own data with
		// what the peer remembers of it.
		if p != nil && p.isSilent() {
			p.isUrgent = !p.isAsking
		}
		m.mu.Unlock()
		m.wake.Send()
		return answer
	}
	if remote.Seen != nil {
		p.heardAt = now
	}
	m.mu.Unlock()
	remote.Recalled = nil // only answers have it
	if remote.Seen == nil || m.provesOldCopy(from, remote) {
		return answer
	}
	m.mu.Lock()
	p.update(remote, m.cfg.Replica.Now())
	m.mu.Unlock()
	m.recordReport(from, answer, remote)
	return answer
}

// recordReport passes on the result of an exchange to the other parts of this node.
func (m *Monitor) recordReport(id string, local, remote kv.Status) {
	m.cfg.Replica.Memory.RecordSeen(id, remote.Life, remote.Seen)
	m.cfg.Replica.Clock.Observe(remote.Clock)
	m.cfg.Replica.Conflicts.RecordSeen(id, remote.Origin, remote.Seen)
	m.heard(id, local, remote)
}

// update records what the peer reported. The caller holds Monitor.mu.
func (p *peer) update(remote kv.Status, at time.Time) {
	p.seen = remote.Seen
	p.status.Tombstones = remote.Tombstones
	p.status.Pulled = remote.Pulled
	p.status.Offered = remote.Offered
	p.status.At = at
	p.status.Origin = remote.Origin
	p.status.Keys = remote.Keys
}

// Peer returns what is known of the peer with the given id; false if it has never answered.
func (m *Monitor) Peer(id string) (PeerStatus, bool) {
	local := m.cfg.Replica.Seen()
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.byID[id]
	if p == nil || p.seen == nil {
		return PeerStatus{}, false
	}
	status := p.status
	if status.Behind = local.Missing(p.seen); status.Behind > 0 {
		status.BehindFor = p.lag.duration(time.Now())
	}
	return status, true
}

// provesOldCopy reports whether what a peer reported proves that this node's data is an old copy.
// Then the node gives its data up.
func (m *Monitor) provesOldCopy(id string, remote kv.Status) bool {
	reason := m.cfg.Replica.CheckRollback(id, remote)
	if reason != nil {
		m.reportRollback(reason)
	}
	return reason != nil
}

// reportRollback has this node give up its data, which is an old copy. Only the first reason
// counts.
func (m *Monitor) reportRollback(reason error) {
	if m.cfg.Replica.SyncState.GoBack() {
		m.cfg.Logger.Error("this node's data is an old copy", "error", reason)
		m.cfg.GoneBack(reason)
	}
}

// Checked reports whether this node may rely on its data: it was compared with what every live
// member remembers of this node, and at least one, unless this node is alone in its rosters.
func (m *Monitor) Checked() bool {
	view := m.cfg.Members.View()
	compared := 0
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, member := range view.Others {
		p := m.byID[member.ID]
		switch {
		case p != nil && p.isCompared():
			compared++
		case member.Live || p == nil || p.askedAt.IsZero():
			return false // right after the start no member is known to be live before an exchange
		}
	}
	return !view.Joining() && (len(view.Others) == 0 || compared > 0)
}

// Unseen returns the reason why a write is not here, by what the other members have reported since
// the given time.
func (m *Monitor) Unseen(v version.Version, since time.Time) *kv.UnseenError {
	current := m.cfg.Members.View()
	e := &kv.UnseenError{Version: v}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, member := range current.Others {
		p := m.byID[member.ID]
		if p != nil && p.seen != nil && p.seen.Has(v.Dot) {
			return &kv.UnseenError{Version: v}
		}
		if p == nil || p.heardAt.Before(since) {
			e.Missing = append(e.Missing, cmp.Or(member.Name, member.ID))
		}
	}
	slices.Sort(e.Missing)
	e.Lost = len(e.Missing) == 0 && !current.Joining()
	return e
}
