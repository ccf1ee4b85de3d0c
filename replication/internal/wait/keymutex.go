package wait

import (
	"context"
	"sync"
	"time"
)

// KeyMutex provides a separate mutex for each key. The zero KeyMutex is ready to use.
type KeyMutex struct {
	mu    sync.Mutex // guards locks, and keyLock.users
	locks map[string]*keyLock
}

type keyLock struct {
	free  chan struct{} // holds an element while the key is unlocked; nil until it is contended
	users int           // goroutines that hold or wait for the key; the last one removes the lock
}

// LockBefore blocks until it has locked key. If ctx is done or deadline passes first, it returns the
// error of ctx or context.DeadlineExceeded. It allocates no timer if the key is unlocked.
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
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		select {
		case <-l.free:
		case <-ctx.Done():
			m.leave(key, l, false)
			return nil, ctx.Err()
		}
	}
	return func() { m.leave(key, l, true) }, nil
}

// TryLock locks key unless that would block, and reports whether it did.
func (m *KeyMutex) TryLock(key string) (unlock func(), isLocked bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, isTaken := m.locks[key]; isTaken {
		return nil, false
	}
	if m.locks == nil {
		m.locks = make(map[string]*keyLock)
	}
	l := &keyLock{users: 1}
	m.locks[key] = l
	return func() { m.leave(key, l, true) }, true
}

// leave removes a user of l. If that user held the lock, it passes the lock to a waiting one.
func (m *KeyMutex) leave(key string, l *keyLock, hadKey bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l.users--
	if l.users == 0 {
		delete(m.locks, key)
	} else if hadKey {
		l.free <- struct{}{}
	}
}
