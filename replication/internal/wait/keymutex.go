package wait

import (
	"context"
	"sync"
	"time"
)

// KeyMutex is a mutex for each key. The zero KeyMutex is ready to use.
type KeyMutex struct {
	mu    sync.Mutex // guards locks, and keyLock.users
	locks map[string]*keyLock
}

type keyLock struct {
	free  chan struct{} // has an element while the key is not locked; nil until a second user arrives
	users int           // callers of Lock that wait or have the key; the last one removes the lock
}

// Lock waits until key is not locked and locks it, or returns the error of ctx if that ends first.
func (m *KeyMutex) Lock(ctx context.Context, key string) (unlock func(), err error) {
	return m.LockBefore(ctx, key, time.Time{})
}

// LockBefore is Lock with a deadline, unless that is zero. It needs no timer if the key is free.
func (m *KeyMutex) LockBefore(ctx context.Context, key string, deadline time.Time) (unlock func(), err error) {
	m.mu.Lock()
	if m.locks == nil {
		m.locks = make(map[string]*keyLock)
	}
	l, isTaken := m.locks[key]
	if !isTaken {
		l = new(keyLock)
		m.locks[key] = l
	} else if l.free == nil {
		l.free = make(chan struct{}, 1)
	}
	l.users++
	m.mu.Unlock()
	if isTaken {
		if !deadline.IsZero() {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, deadline)
			defer cancel()
		}
		select {
		case <-l.free:
		case <-ctx.Done():
			m.leave(key, l, false)
			return nil, ctx.Err()
		}
	}
	return func() { m.leave(key, l, true) }, nil
}

// leave removes a user of l, and passes the key on if that user had it.
func (m *KeyMutex) leave(key string, l *keyLock, hadKey bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l.users--; l.users == 0 {
		delete(m.locks, key)
	} else if hadKey {
		l.free <- struct{}{}
	}
}
