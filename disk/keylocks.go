package disk

import (
	"slices"
	"sync"
)

// keyLocks locks sets of keys, so that writers of different keys do not wait for each other. The
// zero keyLocks is ready to use.
//
// A caller queues for all of its keys in one step, and waits only for callers that queued earlier.
// Callers therefore cannot deadlock, whatever the order of their keys, as long as none of them holds
// two keyLocks.
type keyLocks struct {
	mu   sync.Mutex            // guards last and keyLock.released
	last map[string]keyRequest // the end of the queue of each key that is in use
}

// keyRequest is the first occurrence of a key in a keyLock.
type keyRequest struct {
	lock  *keyLock
	index int // in lock.keys
}

// keyLock is one caller's lock on its keys.
type keyLock struct {
	locks *keyLocks
	keys  []string
	// first has, for each element of keys, the index of the first element with the same key.
	first    []int
	released chan struct{} // closed by unlock; nil until another caller waits
}

// lock locks keys, which may contain duplicates and must not be modified until unlock.
func (l *keyLocks) lock(keys ...string) *keyLock {
	k := &keyLock{locks: l, keys: keys, first: make([]int, len(keys))}
	for _, released := range l.enqueue(k) {
		<-released
	}
	return k
}

// enqueue appends k to the queues of its keys, and returns the channels of its predecessors.
func (l *keyLocks) enqueue(k *keyLock) (predecessors []chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		l.last = make(map[string]keyRequest)
	}
	for i, key := range k.keys {
		previous := l.last[key]
		if previous.lock == k {
			k.first[i] = previous.index
			continue
		}
		k.first[i] = i
		l.last[key] = keyRequest{k, i}
		if previous.lock == nil {
			continue
		}
		if previous.lock.released == nil {
			previous.lock.released = make(chan struct{})
		}
		predecessors = append(predecessors, previous.lock.released)
	}
	return slices.Compact(predecessors)
}

func (k *keyLock) unlock() {
	l := k.locks
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range k.keys {
		// Without a waiting caller, k is still the end of all its queues.
		if k.released == nil || l.last[key].lock == k {
			delete(l.last, key)
		}
	}
	if k.released != nil {
		close(k.released)
	}
}
