package pubsub

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/sleep"
)

const (
	// leaseTime is how long after the start of its last verified survey a node keeps its
	// subscribers.
	leaseTime = 4 * time.Second
	// surveyInterval is the pause between two surveys.
	surveyInterval = 500 * time.Millisecond
	// restartAge is how long a restarted member does not count for a survey. Every message that it
	// acknowledged before the restart has by then failed, been verified, or ended the lease.
	restartAge = publishTimeout + leaseTime
	// lingerTime is how long surveys continue without subscribers, so that short subscriptions do
	// not each wait for a first survey.
	lingerTime = 10 * time.Second
)

// lease is the permission of a node to have subscribers. Hub.mu guards its fields.
type lease struct {
	// ready is closed after the first survey. The lease is then either valid or has ended.
	ready  chan struct{}
	cancel context.CancelFunc

	rosters [][]string
	began   time.Time // when the first survey finished; zero until then
	// verified is a time before which this node has received all successful messages.
	verified   time.Time
	unverified []survey  // the surveys whose positions this node has yet to reach, oldest first
	usedAt     time.Time // when the node last had a subscriber
}

// survey is the result of asking all live members for their positions.
type survey struct {
	started   time.Time
	positions map[uint64]uint64    // the highest position of each origin
	startedBy map[string]time.Time // for each peer that responded, a time at which it was running
}

// awaitLease returns once this node has a valid lease, or with an error. The caller holds h.mu,
// which is released during the wait.
func (h *Hub) awaitLease() error {
	if err := h.checkAvailable(h.cfg.View()); err != nil {
		return err
	}
	if h.lease == nil {
		ctx, cancel := context.WithCancel(h.ctx)
		l := &lease{ready: make(chan struct{}), cancel: cancel}
		h.lease = l
		h.running.Go(func() { h.maintain(ctx, l) })
	}
	l := h.lease
	if l.began.IsZero() {
		h.mu.Unlock()
		<-l.ready
		h.mu.Lock()
	}
	if h.lease != l {
		return errNoQuorum
	}
	l.usedAt = time.Now()
	return nil
}

// endLease closes all subscribers and stops the surveys. The caller holds h.mu.
func (h *Hub) endLease(reason Reason) {
	if h.lease == nil {
		return
	}
	h.lease.cancel()
	h.lease = nil
	if len(h.subscribers) > 0 && reason != Closed {
		h.cfg.Log.Warn("disconnected all subscribers", "reason", reason.Error(), "subscribers", len(h.subscribers))
	}
	for s := range h.subscribers {
		s.closeFor(reason)
	}
}

// maintain runs the surveys of a lease until it ends.
func (h *Hub) maintain(ctx context.Context, l *lease) {
	err := h.prepareLease(ctx)
	h.beginLease(l, h.survey(ctx, publishTimeout/2), err)
	for remaining := h.renew(l, nil); remaining > 0; {
		if sleep.For(ctx, min(surveyInterval, remaining)) != nil {
			return
		}
		if remaining = h.renew(l, nil); remaining > 0 {
			s := h.survey(ctx, min(patience, remaining))
			remaining = h.renew(l, &s)
		}
	}
}

// prepareLease calls Config.BeforeLease.
func (h *Hub) prepareLease(ctx context.Context) error {
	if h.cfg.BeforeLease == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout/2)
	defer cancel()
	err := h.cfg.BeforeLease(ctx)
	if err != nil {
		h.cfg.Log.Debug("cannot accept subscribers", "error", err)
	}
	return err
}

// survey asks all live members for their positions.
func (h *Hub) survey(ctx context.Context, timeout time.Duration) survey {
	s := survey{started: time.Now(), positions: make(map[uint64]uint64), startedBy: make(map[string]time.Time)}
	for _, r := range h.askPeers(ctx, query{Subject: askPositions}, timeout) {
		s.startedBy[r.from] = r.arrived.Add(-r.Uptime)
		for origin, position := range r.Positions {
			s.positions[origin] = max(s.positions[origin], position)
		}
	}
	delete(s.positions, h.cfg.Origin)
	return s
}

// witnesses returns the peers that have responded and were already running at the given time.
func (s *survey) witnesses(since time.Time) (ids []string) {
	for id, startedBy := range s.startedBy {
		if !startedBy.After(since) {
			ids = append(ids, id)
		}
	}
	return ids
}

// beginLease makes l valid, or ends it if prepareLease has failed or the first survey has no quorum.
func (h *Hub) beginLease(l *lease, first survey, prepareErr error) {
	defer close(l.ready)
	view := h.cfg.View()
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	switch {
	case h.lease != l:
		return
	case prepareErr != nil, !view.isQuorum(h.cfg.Self, first.witnesses(now)):
		h.endLease(Unverified)
		return
	}
	// There are no subscribers yet, so nobody misses the messages that this skips.
	for origin, position := range first.positions {
		s := h.streamOf(origin)
		s.position = max(s.position, position)
	}
	l.rosters = view.Rosters
	l.began = now
	l.verified = now
	l.usedAt = now
}

// renew extends or ends l, and returns its remaining time. latest is a new survey, or nil.
func (h *Hub) renew(l *lease, latest *survey) (remaining time.Duration) {
	view := h.cfg.View()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lease != l {
		return 0
	}
	if len(h.subscribers) > 0 {
		l.usedAt = time.Now()
	}
	// Expiry comes first, because restartAge assumes that no survey counts after it.
	isExpired := elapsedSince(l.verified) >= leaseTime
	switch {
	case isExpired && len(l.unverified) > 0 && !h.hasReached(l.unverified[0].positions):
		h.endLease(Missed)
	case isExpired:
		h.endLease(Unverified)
	case !slices.EqualFunc(view.Rosters, l.rosters, slices.Equal):
		h.endLease(RosterChanged)
	case time.Since(l.usedAt) > lingerTime:
		h.endLease(Closed)
	}
	if h.lease != l {
		return 0
	}
	if latest != nil {
		since := latest.started.Add(-restartAge)
		if since.Before(l.began) {
			since = l.began
		}
		if view.isQuorum(h.cfg.Self, latest.witnesses(since)) {
			l.unverified = append(l.unverified, *latest)
		}
	}
	for len(l.unverified) > 0 && h.hasReached(l.unverified[0].positions) {
		l.verified = l.unverified[0].started
		l.unverified = l.unverified[1:]
	}
	return max(time.Nanosecond, leaseTime-elapsedSince(l.verified))
}

// hasReached reports whether this node has processed the messages up to the given positions. The
// caller holds h.mu.
func (h *Hub) hasReached(positions map[uint64]uint64) bool {
	for origin, position := range positions {
		if h.streamOf(origin).position < position {
			return false
		}
	}
	return true
}
