package check

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/client"
)

const (
	// lockTTL is short, so that a lock which is lost with a server is soon free.
	lockTTL = 5 * time.Second
	// maxHold is how long a holder keeps the lock at most, and rests afterwards, with DefaultLoad.
	maxHold = 200 * time.Millisecond
)

// lockers are one client of each server that take the same lock in turns.
type lockers struct {
	name    string
	maxHold time.Duration
	work    sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	holder holding
	token  int64 // the highest one
	wrong  []string
}

// holding is a *client.Lock or a *redisLock.
type holding interface {
	Token() int64 // 0: there is none
	Until() time.Time
}

// takeTurns has each client hold the lock again and again until ctx ends.
func takeTurns[C any](ctx context.Context, l *lockers, clients []C, hold func(context.Context, C)) {
	for _, c := range clients {
		l.work.Go(func() {
			for ctx.Err() == nil {
				hold(ctx, c)
				pause(ctx, rand.N(l.maxHold))
			}
		})
	}
}

// holdLock takes the lock, keeps it for a moment and gives it back.
func (l *lockers) holdLock(ctx context.Context, c *client.Client) {
	lock, err := c.Lock(ctx, l.name, client.LockConfig{TTL: lockTTL, Purpose: "snakes check", Outage: func(error) {}})
	if err != nil {
		return // the time is over
	}
	l.recordHolder(lock)
	pause(ctx, rand.N(l.maxHold))
	l.clearHolder(lock)
	giving, cancel := context.WithTimeout(context.Background(), lockTTL)
	defer cancel()
	_ = lock.Unlock(giving) // if no server takes it, the lock is free after its TTL
}

// recordHolder notes that lock was got. That of another holder must be over, and its token lower.
func (l *lockers) recordHolder(lock holding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if other := l.holder; other != nil && time.Now().Before(other.Until()) {
		l.wrong = append(l.wrong, fmt.Sprintf("lock %s had two holders, with the fencing tokens %d and %d", l.name, other.Token(), lock.Token()))
	}
	if token := lock.Token(); token != 0 && token <= l.token {
		l.wrong = append(l.wrong, fmt.Sprintf("lock %s issued the fencing token %d after %d", l.name, lock.Token(), l.token))
	}
	l.holder, l.token = lock, max(l.token, lock.Token())
}

func (l *lockers) clearHolder(lock holding) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.holder == lock {
		l.holder = nil
	}
}

// addWrong notes an error, if there is one.
func (l *lockers) addWrong(err error) {
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.wrong = append(l.wrong, err.Error())
	}
}

// takeWrong returns what was wrong since it was called last.
func (l *lockers) takeWrong() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	wrong := l.wrong
	l.wrong = nil
	return wrong
}
