package check

import (
	"context"
	"crypto/rand"
	"fmt"
	random "math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/client/history"
)

// The scripts by which programs renew and release a lock in Redis if it is still theirs.
const (
	renewScript   = `if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("pexpire",KEYS[1],ARGV[2]) else return 0 end`
	releaseScript = `if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`
)

const (
	// redisLockTTL is so short that a holder has to renew its lock, and renewPause how long it waits
	// before that.
	redisLockTTL = time.Second
	renewPause   = 300 * time.Millisecond
	// maxRenewals is for how many of these pauses a holder keeps the lock at most.
	maxRenewals = 5
)

// redisLock is a lock as programs take it by SET with NX and PX.
type redisLock struct {
	endpoint  history.Endpoint
	key, mark string // no other holder has the same mark
	until     atomic.Pointer[time.Time]
}

// extend notes that the lock was taken or renewed by a command that was sent at that time.
func (l *redisLock) extend(sent time.Time) {
	until := sent.Add(redisLockTTL)
	l.until.Store(&until)
}

// Token implements holding: there is none.
func (l *redisLock) Token() int64 { return 0 }

// Until implements holding.
func (l *redisLock) Until() time.Time { return *l.until.Load() }

// run has the node carry out one of the scripts, and reports whether that found the lock. The error
// says that the lock was lost before its time was over.
func (l *redisLock) run(script string, args ...string) (found bool, err error) {
	reply, err := l.endpoint.Do(append([]string{"EVAL", script, "1", l.key, l.mark}, args...)...)
	if err != nil {
		return false, nil // nobody knows whether it had an effect
	}
	if found = string(reply) == "1"; !found && time.Now().Before(l.Until()) {
		return false, fmt.Errorf("lock %s was lost %v before its expiry time", l.key, time.Until(l.Until()).Round(time.Millisecond))
	}
	return found, nil
}

// holdRedisLock takes the lock if it is free, renews it a few times, and gives it back.
func (l *lockers) holdRedisLock(ctx context.Context, e history.Endpoint) {
	lock := &redisLock{endpoint: e, key: l.name, mark: rand.Text()}
	ttl := fmt.Sprint(redisLockTTL.Milliseconds())
	sent := time.Now()
	reply, err := e.Do("SET", lock.key, lock.mark, "NX", "PX", ttl)
	if err == nil && reply == nil {
		return // another client has it
	}
	if err != nil {
		lock.extend(time.Time{}) // it may be ours, but nobody knows
	} else {
		lock.extend(sent)
		l.recordHolder(lock)
		l.renew(ctx, lock, ttl)
		l.clearHolder(lock)
	}
	_, err = lock.run(releaseScript)
	l.addWrong(err)
}

// renew keeps a lock for some pauses, and renews it after each.
func (l *lockers) renew(ctx context.Context, lock *redisLock, ttl string) {
	for range random.IntN(maxRenewals + 1) {
		pause(ctx, renewPause)
		sent := time.Now()
		found, err := lock.run(renewScript, ttl)
		if l.addWrong(err); !found || ctx.Err() != nil {
			return
		}
		lock.extend(sent)
	}
}
