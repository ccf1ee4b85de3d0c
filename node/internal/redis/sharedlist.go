package redis

import (
	"slices"
	"sync"
	"sync/atomic"
)

// sharedList is a copy-on-write list, so reading it takes no lock. The zero value is empty. It is safe for concurrent
// use.
type sharedList[T comparable] struct {
	all atomic.Pointer[[]T] // a published slice is never modified

	mu       sync.Mutex // guards isClosed and the writes of all
	isClosed bool
}

// list returns the items, which must not be modified.
func (l *sharedList[T]) list() []T {
	if all := l.all.Load(); all != nil {
		return *all
	}
	return nil
}

// add adds an item, unless the list is closed. It reports whether it has.
func (l *sharedList[T]) add(item T) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isClosed {
		l.all.Store(new(append(slices.Clip(l.list()), item)))
	}
	return !l.isClosed
}

func (l *sharedList[T]) remove(item T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all.Store(new(slices.DeleteFunc(slices.Clone(l.list()), func(other T) bool { return other == item })))
}

// close makes further calls of add fail, and returns the items.
func (l *sharedList[T]) close() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isClosed = true
	return l.list()
}
