package check

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/node/client"
)

const (
	// lockTTL is short, so that a lock whose server fails is soon free again.
	lockTTL = 5 * time.Second
	// maxHold is the longest time that a client holds the lock, and pauses afterwards, at
	// DefaultLoad.
	maxHold = 200 * time.Millisecond
	// One in noWaitOdds acquisitions does not wait, and one in renewalOdds lasts until a renewal.
	noWaitOdds  = 4
	renewalOdds = 30
)

// lockers are clients, one per server, that compete for one lock.
type lockers struct {
	name    string
	maxHold time.Duration
	work    sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	holder holding
	token  int64 // the highest fencing token so far
	wrong  []history.Violation
}

// holding is a *client.Lock or a *redisLock.
type holding interface {
	Token() int64 // 0 if the lock has no fencing token
	Until() time.Time
}

// startLockers starts a goroutine per client that calls hold repeatedly until ctx is done.
func startLockers[C any](ctx context.Context, l *lockers, clients []C, hold func(context.Context, C)) {
	for _, c := range clients {
		l.work.Go(func() {
			for ctx.Err() == nil {
				hold(ctx, c)
				pause(ctx, rand.N(l.maxHold))
			}
		})
	}
}

// holdLock acquires the lock, holds it briefly and releases it. The client uses the lock routes if
// its node has them.
func (l *lockers) holdLock(ctx context.Context, c *client.Client) {
	lock, err := c.Lock(ctx, l.name, client.LockConfig{
		TTL: lockTTL, Purpose: "snakes check", NoWait: rand.N(noWaitOdds) == 0, Outage: func(error) {},
	})
	if err != nil {
		return // ctx is done, or the lock was not free
	}
	l.recordHolder(lock)
	pause(ctx, rand.N(l.maxHold))
	if until := lock.Until(); rand.N(renewalOdds) == 0 {
		for lock.Until().Equal(until) && time.Now().Before(until) && ctx.Err() == nil {
			pause(ctx, maxHold)
		}
	}
	l.clearHolder(lock)
	releasing, cancel := context.WithTimeout(context.Background(), lockTTL)
	defer cancel()
	_ = lock.Unlock(releasing) // after a failure, the lock expires
}

// recordHolder records that lock was acquired. The previous holder's lock must have been released
// or have expired, and its fencing token must be lower.
func (l *lockers) recordHolder(lock holding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if !now.Before(lock.Until()) {
		return // the reply was so late that another client may rightly hold the lock by now
	}
	if other := l.holder; other != nil && now.Before(other.Until()) {
		l.wrong = append(l.wrong, history.Violationf(history.BrokenLock,
			"lock %s had two holders, with the fencing tokens %d and %d", l.name, other.Token(), lock.Token()))
	}
	if token := lock.Token(); token != 0 && token <= l.token {
		l.wrong = append(l.wrong, history.Violationf(history.BrokenLock,
			"lock %s issued the fencing token %d after %d", l.name, lock.Token(), l.token))
	}
	l.holder = lock
	l.token = max(l.token, lock.Token())
}

func (l *lockers) clearHolder(lock holding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.holder == lock {
		l.holder = nil
	}
}

// reportError records err as a violation, unless it is nil.
func (l *lockers) reportError(err error) {
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.wrong = append(l.wrong, history.Violationf(history.BrokenLock, "%v", err))
	}
}

// takeViolations returns the violations since the last call.
func (l *lockers) takeViolations() []history.Violation {
	l.mu.Lock()
	defer l.mu.Unlock()
	wrong := l.wrong
	l.wrong = nil
	return wrong
}
