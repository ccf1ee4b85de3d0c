package marker

import (
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/seen"
)

const (
	// settledAfter is how long the gaps of an origin must not change before they count as
	// permanent. A write that was lost on its way arrives within seconds, unless the only node that
	// has it is away.
	settledAfter = time.Minute
	// cacheSize is how many markers a Cache has.
	cacheSize = 16
)

// Cache writes and reads markers, and keeps the last ones. Watches that keep up all get the same
// marker, and when a node fails, all its watches go on at other nodes from one of a few markers.
// The zero Cache is ready to use. Safe for concurrent use.
type Cache struct {
	mu      sync.Mutex // guards the fields below; other callers wait while a marker is written
	entries [cacheSize]cacheEntry
	next    int
	// settled was delivered at least settledAfter ago. settling replaces it when it is as old; it
	// was delivered at rotatedAt.
	settled, settling *seen.Set
	rotatedAt         time.Time
}

// cacheEntry is a marker and its text. If this node wrote it, hash is that of the seen set.
type cacheEntry struct {
	text    string
	marker  *Marker
	written bool
	hash    uint64
}

// Text returns the marker of the writes that were delivered. The cache keeps the set, which must
// not be changed any more.
func (c *Cache) Text(delivered *seen.Set) string {
	hash := delivered.Hash()
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.entries {
		if e := &c.entries[i]; e.written && e.hash == hash {
			return e.text
		}
	}
	text := c.formatMarker(delivered)
	c.addEntry(cacheEntry{text, newMarker(delivered), true, hash})
	return text
}

// Parse is like the function Parse, but parses a marker that many clients send only once.
func (c *Cache) Parse(text string) (*Marker, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.entries {
		if e := &c.entries[i]; e.text == text && text != "" {
			return e.marker, nil
		}
	}
	m, err := Parse(text)
	if err == nil {
		c.addEntry(cacheEntry{text: text, marker: m})
	}
	return m, err
}

// addEntry replaces the oldest entry. The caller holds c.mu.
func (c *Cache) addEntry(e cacheEntry) {
	c.entries[c.next] = e
	c.next = (c.next + 1) % cacheSize
}

func (c *Cache) formatMarker(delivered *seen.Set) string {
	origins := 0
	for range delivered.All() {
		origins++
	}
	if origins == 0 {
		return Beginning
	}
	if origins <= MaxLength/13 { // each has at least 10 bytes, which are 13 characters
		if text := formatWhole(delivered); len(text) <= MaxLength {
			return text
		}
	}
	if text := formatFolded(delivered, c.unsettledOrigins(delivered)); len(text) <= MaxLength {
		return text
	}
	// So many writes are on their way that a client may have to begin again from this marker.
	return formatFolded(delivered, new(seen.Set))
}

// unsettledOrigins returns the part of delivered with the origins whose gaps may still be filled. A
// node that has filled some of them could not tell from a folded marker which ones the client
// lacks.
func (c *Cache) unsettledOrigins(delivered *seen.Set) *seen.Set {
	now := time.Now()
	switch {
	case c.settled == nil:
		c.settled = new(seen.Set)
		c.settling = delivered
		c.rotatedAt = now
	case now.Sub(c.rotatedAt) >= settledAfter:
		c.settled = c.settling
		c.settling = delivered
		c.rotatedAt = now
	}
	unsettled := new(seen.Set)
	for origin := range delivered.Gapped() {
		if !delivered.Agrees(c.settled, origin) {
			_ = unsettled.ParseCounters(origin, delivered.Counters(origin)) // it reads what Counters writes
		}
	}
	return unsettled
}
