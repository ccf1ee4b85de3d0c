package disk

import (
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
)

// coalescer lets concurrent callers share one run of a slow operation. It has no goroutine. One
// caller runs the operation on behalf of all callers that arrived before the run started.
type coalescer struct {
	running sync.Mutex // held during a run

	mu   sync.Mutex // guards next
	next *sharedRun // the run that has not begun yet; nil if no caller waits for one
}

// sharedRun is one run of the operation. Its fields are guarded by coalescer.running.
type sharedRun struct {
	done bool
	err  error
}

// run returns the error of a run of op that began after run was called. All callers must pass the
// same op. Runs do not overlap.
func (g *coalescer) run(op func() error) error {
	g.mu.Lock()
	if g.next == nil {
		g.next = new(sharedRun)
	}
	r := g.next
	g.mu.Unlock()

	g.running.Lock()
	defer g.running.Unlock()
	if !r.done {
		g.mu.Lock()
		g.next = nil // later callers need another run
		g.mu.Unlock()
		r.err = op()
		r.done = true
	}
	return r.err
}

// runAlone runs op exclusively, without sharing it.
func (g *coalescer) runAlone(op func() error) error {
	g.running.Lock()
	defer g.running.Unlock()
	return op()
}

// keyLocks has a lock for each key that is in use, so that writers of different keys do not wait
// for each other. The zero keyLocks is ready to use.
type keyLocks struct {
	mu    sync.Mutex // guards the fields below and keyLock.users
	locks map[string]*keyLock
	free  []*keyLock // for reuse
}

type keyLock struct {
	sync.Mutex
	users int // holders and waiters; the lock is free when there are none
}

// freeLocks is how many free locks are kept.
const freeLocks = 256

// lockKeys locks keys, which must be in order and without duplicates, so that callers cannot
// deadlock.
func (l *keyLocks) lockKeys(keys ...string) {
	locks := make([]*keyLock, 0, stackCapacity)
	l.mu.Lock()
	for _, key := range keys {
		locks = append(locks, l.acquireLock(key))
	}
	l.mu.Unlock()
	for _, k := range locks {
		k.Lock()
	}
}

// acquireLock returns the lock of key and counts one more user. l.mu is held.
func (l *keyLocks) acquireLock(key string) *keyLock {
	k := l.locks[key]
	if k == nil {
		if l.locks == nil {
			l.locks = make(map[string]*keyLock)
		}
		if n := len(l.free); n > 0 {
			k = l.free[n-1]
			l.free = l.free[:n-1]
		} else {
			k = new(keyLock)
		}
		l.locks[key] = k
	}
	k.users++
	return k
}

func (l *keyLocks) unlockKeys(keys ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range keys {
		k := l.locks[key]
		k.Unlock()
		k.users--
		if k.users == 0 {
			delete(l.locks, key)
			if len(l.free) < freeLocks {
				l.free = append(l.free, k)
			}
		}
	}
}

// forEach calls do for every item, in up to limit goroutines, and waits for them. Each goroutine
// stops at its first error. forEach returns the first of these errors.
func forEach[T any](items []T, limit int, do func(T) error) error {
	var workers errgroup.Group
	for share := range slices.Chunk(items, max(1, (len(items)+limit-1)/limit)) {
		workers.Go(func() error {
			for _, item := range share {
				if err := do(item); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return workers.Wait()
}
