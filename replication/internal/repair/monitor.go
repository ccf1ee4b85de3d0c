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

// Interval is the time between two rounds of a Monitor, with a jitter of 25%. choosePeers selects
// the peers that a round contacts. A shorter interval detects frozen and returning peers sooner,
// but causes more traffic.
const Interval = 1 * time.Second

// Monitor periodically exchanges Status with the other nodes. It acts as a failure detector, and
// also contacts nodes that are not live, so that it notices when they return. The exchanges supply
// the seen sets, digests and clock readings that the other tasks of this package use. It is safe
// for concurrent use.
type Monitor struct {
	pauses pauseDetector
	cfg    config
	wake   wait.Signal // signalled when a peer should be contacted immediately
	// heard is called after each exchange with the status of this node and of the peer,
	// concurrently for different peers. It must not block. remote.Seen is always set and must not
	// be modified.
	heard func(id string, local, remote kv.Status)

	*peers
}

func newMonitor(cfg config) *Monitor {
	return &Monitor{cfg: cfg, wake: make(wait.Signal, 1), peers: &peers{byID: make(map[string]*peer)}}
}

// Run starts exchanges until ctx is done, and then waits for them to finish. It must be called only
// once.
func (m *Monitor) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { m.pauses.run(ctx, m.cfg.Replica.Time) })
	var isSkewed bool
	nextRound := time.Now()
	for {
		now := time.Now()
		isRound := !now.Before(nextRound)
		if isRound {
			// Jitter keeps nodes that started together from contacting each other in lockstep.
			nextRound = now.Add(Interval*3/4 + rand.N(Interval/2+1))
		}
		for _, id := range m.beginExchanges(now, isRound) {
			running.Go(func() { m.exchangeWith(ctx, id) })
		}
		m.refreshClocks()
		if skew, peers := m.wallSkew(); peers >= 2 || peers > 0 && m.cfg.Members.View().IsReplica() {
			m.cfg.Replica.Time.SetSkew(skew)
		}
		if err := m.Skew(); (err != nil) != isSkewed {
			isSkewed = err != nil
			if isSkewed {
				m.cfg.Logger.Warn("wall clock differs from the peers' clocks", "error", err)
			} else {
				m.cfg.Logger.Info("wall clock agrees with the peers' clocks")
			}
		}
		pause := time.Until(nextRound)
		if !m.RollbackChecked() {
			pause = min(pause, Interval/10) // poll for new members to check this node's data against
		}
		if m.wake.Await(ctx, pause) != nil {
			return
		}
	}
}

// beginExchanges updates the peer table from the View. It returns the ids of the peers to contact
// now, and marks their exchanges as in flight.
func (m *Monitor) beginExchanges(now time.Time, isRound bool) []string {
	view := m.cfg.Members.View()
	needsTime := view.IsReplica() && !m.cfg.Replica.Time.IsAgreed()
	local := m.cfg.Replica.Seen()
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.byID, func(id string, _ *peer) bool {
		_, known := view.Member(id)
		return !known
	})
	for _, member := range view.Members {
		if member.ID != view.Self {
			p := m.peer(member.ID)
			p.lag.update(local, p.seen, now)
			p.counts = view.Counts(member.ID)
			p.isSynced = member.Synced
			p.isReplica = member.Replica
			if needsTime && p.counts && p.isSynced && !p.clock.askedAs.isSynced {
				p.isUrgent = true // the last measurement of its clock does not count, see clockRole
			}
		}
	}
	ids := choosePeers(m.byID, now, isRound, view.IsReplica())
	if isRound {
		ids = appendStaleClocks(ids, m.byID, now)
	}
	for _, id := range ids {
		p := m.byID[id]
		p.isAsking = true
		p.isUrgent = false
		p.clock.askedAs = peerRole{isSynced: p.isSynced, isMember: p.counts}
	}
	return ids
}

// ExchangeSoon requests an exchange with the given peers before the next round, because their state
// may have changed. A peer is still contacted at most twice per interval. ExchangeSoon does not
// block.
func (m *Monitor) ExchangeSoon(ids ...string) {
	m.mu.Lock()
	for _, id := range ids {
		if p := m.byID[id]; p != nil { // a new member is contacted immediately anyway
			p.isUrgent = true
		}
	}
	m.mu.Unlock()
	m.wake.Send()
}

// exchangeWith performs one exchange and records whether it succeeded.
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

// exchange sends this node's status to peer id and processes the response. It returns false if the
// exchange failed or proved that this node's data is an old copy.
func (m *Monitor) exchange(ctx context.Context, id string) bool {
	callCtx, cancel := context.WithTimeout(ctx, kv.DefaultSilence)
	defer cancel()
	local := m.cfg.Replica.Seen()
	status := m.cfg.Replica.OwnStatus()
	status.SeenHash = local.Checksum()
	m.mu.Lock()
	p := m.peer(id)
	status.WantPastReports = !p.isCompared()
	if p.seen == nil || p.seen.Hash() != local.Hash() {
		status.Seen = local // the peer probably has a different set, so it needs this one
	}
	m.mu.Unlock()

	began := time.Now()
	sent := m.cfg.Replica.Time.Read()
	remote, err := m.cfg.Peers.Exchange(callCtx, id, status)
	clock := m.cfg.Replica.Time.Read()
	if ctx.Err() != nil {
		return false
	}
	if err == nil && status.WantPastReports && remote.PastReports == nil {
		err = fmt.Errorf("%w: the response omits the writes that this node reported", kv.ErrInvalidResponse)
	}
	if err != nil {
		m.reportFailure(id, began, err)
		return false
	}
	if remote.Seen == nil {
		remote.Seen = local // the set that was sent; a newer one would hide writes that the peer lacks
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
	p.distance.update(remote.Origin, rtt)
	m.updateClock(p, remote.Wall, clock, rtt)
	m.mu.Unlock()
	m.publishDistances()
	m.cfg.Members.Responded(id)
	m.recordReport(id, status, remote)
	return true
}

// reportFailure reports a failed exchange to Members. A disk error counts as a response, and a
// timeout is ignored if overload explains it.
func (m *Monitor) reportFailure(id string, began time.Time, err error) {
	hasTimedOut := errors.Is(err, context.DeadlineExceeded)
	switch {
	case kv.IsDiskError(err):
		m.cfg.Members.Responded(id)
	case hasTimedOut && (m.cfg.Coordinator.IsOverloaded(began) || !m.cfg.Peers.Silent(id, began)):
		// One of the two nodes is overloaded, so the peer is slow but not dead.
	default:
		m.cfg.Members.Failed(id, began, err)
	}
}

// HandleExchange handles an exchange that node from started, and returns this node's status. It
// processes the peer's status like a response, so that one exchange informs both nodes.
func (m *Monitor) HandleExchange(from string, remote kv.Status) kv.Status {
	if m.cfg.Members.View().IsOnlyMember() {
		// The peer is a learner and adopts this node's time. An outgoing exchange would establish
		// that too, but the roster may grow before one takes place.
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
		// The peer is new or has returned. Ignore its status until an outgoing exchange has
		// succeeded, which also checks this node's data against its earlier reports to the peer.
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
	remote.PastReports = nil // only valid in responses
	if remote.Seen == nil || m.provesOldCopy(from, remote) {
		return answer
	}
	m.mu.Lock()
	p.update(remote, m.cfg.Replica.Now())
	m.mu.Unlock()
	m.recordReport(from, answer, remote)
	return answer
}

// recordReport passes the peer's status to the other components of this node.
func (m *Monitor) recordReport(id string, local, remote kv.Status) {
	m.cfg.Replica.SyncHistory.RecordSeen(id, remote.Generation, remote.Seen)
	m.cfg.Replica.Clock.Observe(remote.Clock)
	m.cfg.Replica.Conflicts.RecordSeen(id, remote.Origin, remote.Seen)
	m.heard(id, local, remote)
}

// update records the peer's status. The caller holds Monitor.mu.
func (p *peer) update(remote kv.Status, at time.Time) {
	p.seen = remote.Seen
	p.status.Tombstones = remote.Tombstones
	p.status.Pulled = remote.Pulled
	p.status.Offered = remote.Offered
	p.status.At = at
	p.status.Origin = remote.Origin
	p.status.Keys = remote.Keys
}

// Peer returns the status of peer id, or false if the peer has never responded.
func (m *Monitor) Peer(id string) (PeerStatus, bool) {
	local := m.cfg.Replica.Seen()
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.byID[id]
	if p == nil || p.seen == nil {
		return PeerStatus{}, false
	}
	status := p.status
	status.Behind = local.Missing(p.seen)
	if status.Behind > 0 {
		status.BehindFor = p.lag.duration(time.Now())
	}
	return status, true
}

// provesOldCopy reports whether a peer's status proves that this node's data is an old copy. If so,
// it calls reportRollback.
func (m *Monitor) provesOldCopy(id string, remote kv.Status) bool {
	reason := m.cfg.Replica.CheckRollback(id, remote)
	if reason != nil {
		m.reportRollback(reason)
	}
	return reason != nil
}

// reportRollback switches to the OldCopy phase and calls Config.OnRollback, which discards this
// node's data. Only the first call has an effect.
func (m *Monitor) reportRollback(reason error) {
	if m.cfg.Replica.SyncState.MarkOldCopy() {
		m.cfg.Logger.Error("this node's data is an old copy", "error", reason)
		m.cfg.OnRollback(reason)
	}
}

// RollbackChecked reports whether this node has verified that its data is not an old copy. That
// requires a successful exchange with every live member, and with at least one unless this node is
// the only member.
func (m *Monitor) RollbackChecked() bool {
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
			return false // after startup, only an exchange shows whether a member is live
		}
	}
	return !view.Joining() && (len(view.Others) == 0 || compared > 0)
}

// Unseen explains why this node lacks the write with version v, based on the seen sets that the
// other members have reported. A member that has not reported after since counts as missing.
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
