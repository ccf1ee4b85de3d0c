package check

import (
	"context"
	"crypto/rand"
	"fmt"
	random "math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
)

// These are the usual scripts with which Redis clients renew and release a lock that they still
// hold.
const (
	renewScript = `if redis.call("get",KEYS[1]) == ARGV[1] then ` +
		`return redis.call("pexpire",KEYS[1],ARGV[2]) else return 0 end`
	releaseScript = `if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`
)

const (
	// redisLockTTL is so short that a holder has to renew its lock, which it does every renewPause.
	redisLockTTL = time.Second
	renewPause   = 300 * time.Millisecond
	// maxRenewals limits how often a holder renews the lock before it releases it.
	maxRenewals = 5
)

// redisLock is a lock that is acquired with SET NX PX.
type redisLock struct {
	endpoint  history.Endpoint
	key, mark string // mark is the value, which is unique to the holder
	until     atomic.Pointer[time.Time]
}

// extend records that a command sent at the given time has acquired or renewed the lock.
func (l *redisLock) extend(sent time.Time) {
	until := sent.Add(redisLockTTL)
	l.until.Store(&until)
}

// Token implements holding. A Redis lock has no fencing token.
func (l *redisLock) Token() int64 { return 0 }

// Until implements holding.
func (l *redisLock) Until() time.Time { return *l.until.Load() }

// run executes one of the scripts, and reports whether the lock was still held. It returns an error
// if the lock was lost before its expiry time.
func (l *redisLock) run(script string, args ...string) (found bool, err error) {
	reply, err := l.endpoint.Do(append([]string{"EVAL", script, "1", l.key, l.mark}, args...)...)
	if err != nil {
		return false, nil // the outcome is unknown
	}
	found = string(reply) == "1"
	if left := time.Until(l.Until()); !found && left > 0 {
		return false, fmt.Errorf("lock %s was lost %v before its expiry time", l.key, left.Round(time.Millisecond))
	}
	return found, nil
}

// holdRedisLock acquires the lock if it is free, renews it a few times, and releases it.
func (l *lockers) holdRedisLock(ctx context.Context, e history.Endpoint) {
	lock := &redisLock{endpoint: e, key: l.name, mark: rand.Text()}
	ttl := fmt.Sprint(redisLockTTL.Milliseconds())
	sent := time.Now()
	reply, err := e.Do("SET", lock.key, lock.mark, "NX", "PX", ttl)
	if err == nil && reply == nil {
		return // another client holds it
	}
	if err != nil {
		lock.extend(time.Time{}) // the outcome is unknown, so try to release the lock
	} else {
		lock.extend(sent)
		l.recordHolder(lock)
		l.renew(ctx, lock, ttl)
		l.clearHolder(lock)
	}
	_, err = lock.run(releaseScript)
	l.reportError(err)
}

// renew renews a lock a random number of times.
func (l *lockers) renew(ctx context.Context, lock *redisLock, ttl string) {
	for range random.IntN(maxRenewals + 1) {
		pause(ctx, renewPause)
		sent := time.Now()
		found, err := lock.run(renewScript, ttl)
		l.reportError(err)
		if !found || ctx.Err() != nil {
			return
		}
		lock.extend(sent)
	}
}
