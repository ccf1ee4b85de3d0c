package pubsub

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/sleep"
)

const (
	// leaseTime is how long after the start of its last verified survey a node keeps its
	// subscribers.
	leaseTime = 4 * time.Second
	// renewInterval is how often a node checks whether it has reached the positions of its surveys.
	renewInterval = 500 * time.Millisecond
	// restartAge is how long a restarted member does not count for a survey. Every message that it
	// acknowledged before the restart has by then failed, been verified, or ended the lease.
	restartAge = publishTimeout + leaseTime
	// lingerTime is how long surveys continue without subscribers, so that short subscriptions do
	// not each wait for a first survey.
	lingerTime = 10 * time.Second
)

// lease is the permission of a node to have subscribers. Hub.mu guards usedAt and began.
// Only the goroutine that runs maintain uses the other mutable fields.
type lease struct {
	// ready is closed after the first survey. The lease is then either valid or has ended.
	ready  chan struct{}
	cancel context.CancelFunc

	rosters rosterHistory
	began   time.Time // when the first survey finished; zero until then
	// verified is a time before which this node has received all successful messages.
	verified   time.Time
	unverified []survey  // the surveys whose positions this node has yet to reach, oldest first
	usedAt     time.Time // when the node last had a subscriber
	// lacksFormerMembers is true if the last survey had a quorum, but not enough of an earlier roster.
	lacksFormerMembers bool
}

// witnessesOf returns the peers that count for a survey, because they remember their acknowledgements.
func (l *lease) witnessesOf(s *survey) []string {
	since := s.started.Add(-restartAge)
	if since.Before(l.began) {
		since = l.began
	}
	return s.witnesses(since)
}

// isEnough reports whether a survey with the given witnesses can renew l.
func (l *lease) isEnough(view *View, self string, witnesses []string) bool {
	l.rosters.observe(view)
	return view.isQuorum(self, witnesses) && l.rosters.isCoveredBy(self, witnesses)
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
	h.beginLease(l, h.surveyAll(ctx, publishTimeout/2), err)
	due := time.Now().Add(surveyPause(h.cfg.View()))
	for remaining := h.renew(l, nil); remaining > 0; {
		if sleep.For(ctx, min(renewInterval, remaining, time.Until(due))) != nil {
			return
		}
		if remaining = h.renew(l, nil); remaining > 0 && !time.Now().Before(due) {
			s := h.surveyQuorum(ctx, l, min(patience, remaining))
			remaining = h.renew(l, &s)
			due = time.Now().Add(min(surveyPause(h.cfg.View()), max(minSurveyPause, remaining/2)))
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
	l.rosters.observe(view)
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
	case isExpired && l.lacksFormerMembers:
		h.endLease(RosterChanged)
	case isExpired:
		h.endLease(Unverified)
	case time.Since(l.usedAt) > lingerTime:
		h.endLease(Closed)
	}
	if h.lease != l {
		return 0
	}
	l.rosters.observe(view)
	if latest != nil {
		witnesses := l.witnessesOf(latest)
		isEnough := l.isEnough(view, h.cfg.Self, witnesses)
		l.lacksFormerMembers = !isEnough && view.isQuorum(h.cfg.Self, witnesses)
		if isEnough {
			l.unverified = append(l.unverified, *latest)
		}
	}
	for len(l.unverified) > 0 && h.hasReached(l.unverified[0].positions) {
		l.verified = l.unverified[0].started
		l.unverified = l.unverified[1:]
	}
	l.rosters.forget(l.verified)
	return max(time.Nanosecond, leaseTime-elapsedSince(l.verified))
}

// hasReached reports whether this node has processed the messages up to the given positions. The
// caller holds h.mu.
func (h *Hub) hasReached(positions map[uint64]uint64) bool {
	for origin, position := range positions {
		if origin != h.origin && h.streamOf(origin).position < position {
			return false
		}
	}
	return true
}
