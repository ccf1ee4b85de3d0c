package check

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
)

const (
	// renewedTTL is short enough to run out during a pause that a request survives.
	renewedTTL = 2500 * time.Millisecond
	// rivalPause is the time between two attempts to take a lock that seems to expire early.
	rivalPause = 20 * time.Millisecond
	// clockSlack is the largest difference between the clocks of two members.
	clockSlack = 500 * time.Millisecond
)

// renewKey renews a key through one server for as long as each renewal succeeds in time. Meanwhile a client of
// the next server must find the key.
func (s *scenarios) renewKey(ctx context.Context, server int) {
	key := s.newKey("lease")
	ttl := strconv.FormatInt(renewedTTL.Milliseconds(), 10)
	ctx, stop := context.WithCancel(ctx)
	defer func() {
		s.mu.Lock()
		delete(s.renewed, key)
		s.mu.Unlock()
		stop()
	}()
	for isFirst := true; ctx.Err() == nil; isFirst = false {
		sent := time.Now()
		_, err := s.endpoints[server].Do("SET", key, "held", "PX", ttl)
		if err != nil || !isFirst && !s.mustExist(key) {
			return
		}
		s.mu.Lock()
		s.renewed[key] = sent.Add(renewedTTL - clockSlack)
		s.mu.Unlock()
		if isFirst {
			s.work.Go(func() { s.readRenewed(ctx, (server+1)%len(s.endpoints), key, ttl) })
		}
		pause(ctx, renewPause)
	}
}

// mustExist reports whether acknowledged renewals cover the whole time from the creation of key until now.
func (s *scenarios) mustExist(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.renewed[key])
}

// readRenewed reads a key with an update, as a sliding session does, until ctx is done.
func (s *scenarios) readRenewed(ctx context.Context, server int, key, ttl string) {
	for ctx.Err() == nil {
		value, err := s.endpoints[server].Do("GETEX", key, "PX", ttl)
		switch {
		case err != nil:
			pause(ctx, retryPause)
		case value == nil && s.mustExist(key):
			s.report(history.EarlyExpiry, "server %d found %s missing, although it was renewed in time", server, key)
			return
		default:
			pause(ctx, s.cfg.restAfter(history.Operation{Status: http.StatusOK}))
		}
	}
}

// renewLock renews a lock by script through one server, and reads its TTL through the next. Only if that is too
// short does a rival wait for the lock, because waiting each time would test just one renewal per TTL.
func (s *scenarios) renewLock(ctx context.Context, server int) {
	key := s.newKey("lock")
	ttl := strconv.FormatInt(renewedTTL.Milliseconds(), 10)
	holder := s.endpoints[server]
	rival := s.endpoints[(server+1)%len(s.endpoints)]
	if _, err := holder.Do("SET", key, "held", "NX", "PX", ttl); err != nil {
		return
	}
	for ctx.Err() == nil {
		heldUntil := time.Now().Add(renewedTTL)
		renewed, err := holder.Do("EVAL", renewScript, "1", key, "held", ttl)
		if err != nil || string(renewed) != "1" {
			return
		}
		reply, err := rival.Do("PTTL", key)
		if err != nil {
			return
		}
		left, err := time.ParseDuration(string(reply) + "ms")
		if err != nil {
			s.report(history.InvalidResponse, "PTTL of %s returned %q", key, reply)
			return
		}
		if left+rivalPause < time.Until(heldUntil) {
			pause(ctx, left)
			s.takeHeldLock(ctx, rival, key, heldUntil)
			return
		}
		pause(ctx, s.cfg.restAfter(history.Operation{Status: http.StatusOK}))
	}
}

// takeHeldLock tries to acquire a lock that another client holds until the given time.
func (s *scenarios) takeHeldLock(ctx context.Context, rival history.Endpoint, key string, heldUntil time.Time) {
	for ; ctx.Err() == nil && time.Now().Before(heldUntil); pause(ctx, rivalPause) {
		reply, err := rival.Do("SET", key, "rival", "NX", "EX", "1")
		if early := time.Until(heldUntil); err == nil && reply != nil && early > 0 {
			s.report(history.BrokenLock, "lock %s got a second holder %v before the end of its renewed TTL",
				key, early.Round(time.Millisecond))
			return
		}
	}
}
