package lockqueue

import (
	"container/list"
	"strings"
	"time"
)

const (
	// lingerTime is how long a queue keeps its observation of a holder after the last request. A client can
	// therefore replace a dead holder with requests that wait for less than the TTL, or not at all.
	lingerTime = time.Minute
	// maxIdle limits the number of such queues, and maxIdleID the length of the holder's ID in each. Without
	// an observation, a dead holder's lock is free when its key expires.
	maxIdle   = 4096
	maxIdleID = 128
)

// retain returns the queue of key, which exists at least until the call of release. The caller holds qs.mu.
func (qs *queueSet) retain(key string) *queue {
	q := qs.byKey[key]
	if q == nil {
		q = &queue{key: strings.Clone(key)} // key may be part of a long URL
	} else if q.idle != nil {
		qs.removeIdle(q)
	}
	qs.byKey[q.key] = q
	q.requests++
	return q
}

// release finishes a request. After the last one, q remains only if that request has met another holder, or
// the deleted key of one.
func (qs *queueSet) release(q *queue, isGranted bool) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q.requests--
	if q.requests > 0 {
		return
	}
	h := q.seen.Holder()
	if isGranted || qs.isClosed || h == nil && !q.seen.IsRevoked() || h != nil && len(h.ID) > maxIdleID {
		delete(qs.byKey, q.key)
		return
	}
	if qs.idle.Len() == maxIdle {
		qs.removeIdle(qs.idle.Front().Value.(*queue))
	}
	entry := qs.idle.PushBack(q)
	q.idle = entry
	q.seen = q.seen.Compact()
	q.waiters = nil
	q.linger = time.AfterFunc(lingerTime, func() { qs.expire(entry) })
}

// expire removes the queue of entry, unless it has had another request.
func (qs *queueSet) expire(entry *list.Element) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if q := entry.Value.(*queue); q.idle == entry {
		qs.removeIdle(q)
	}
}

// Close removes the idle queues and stops their timers. Requests in progress leave none behind.
func (qs *Queues) Close() {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.isClosed = true
	for qs.idle.Len() > 0 {
		qs.removeIdle(qs.idle.Front().Value.(*queue))
	}
}

// removeIdle removes a queue that has no requests. The caller holds qs.mu.
func (qs *queueSet) removeIdle(q *queue) {
	q.linger.Stop()
	qs.idle.Remove(q.idle)
	q.idle = nil
	delete(qs.byKey, q.key)
}
