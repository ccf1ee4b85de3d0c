package redis

import "sync"

// trackingMemory limits the names that all trackers of a node keep. It is safe for concurrent use.
//
// A tracker frees its names only by sending them, so it cannot wait for memory. Above the limit, the target of the
// largest tracker is disconnected instead, which is usually one that is blocked or has stopped reading.
type trackingMemory struct {
	limit int64

	mu   sync.Mutex // guards the fields below; acquired after tracker.mu
	used int64
	held map[*tracker]int64
}

// entryBytes returns the approximate memory of a tracked read or a queued invalidation.
func entryBytes(key, name string) int64 { return int64(len(key) + len(name) + 2*argOverhead) }

// set records the memory that t holds.
func (m *trackingMemory) set(t *tracker, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if bytes == 0 || t.isEvicted.Load() {
		m.remove(t)
		return
	}
	m.used += bytes - m.held[t]
	m.held[t] = bytes
	for m.used > m.limit {
		largest := t
		for other, held := range m.held {
			if held > m.held[largest] {
				largest = other
			}
		}
		m.remove(largest)
		largest.isEvicted.Store(true)
		largest.target.abort()
		t.reader.server.config.Log.Warn("disconnected a tracking client whose invalidations need too much memory",
			"client", largest.target.published.Load().Addr)
	}
}

func (m *trackingMemory) remove(t *tracker) {
	m.used -= m.held[t]
	delete(m.held, t)
}

// isScarce reports whether half of the memory is in use.
func (m *trackingMemory) isScarce() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used > m.limit/2
}

// account reports the memory of t. The caller holds t.mu.
func (t *tracker) account() { t.reader.server.tracking.set(t, t.readBytes+t.queuedBytes) }
