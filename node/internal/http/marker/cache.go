package marker

import (
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/seen"
)

const (
	// settledAfter is how long the gaps of an origin must stay unchanged before they count as
	// permanent. A write that was lost in transit arrives within seconds, unless the only node that
	// has it is down.
	settledAfter = time.Minute
	// cacheSize is the number of markers in a Cache.
	cacheSize = 16
)

// Cache encodes and parses markers, and remembers the most recent ones. A small cache is enough
// because all up-to-date watches share one marker, and the watches of a failed node resume from
// only a few different markers. The zero Cache is ready to use. It is safe for concurrent use.
type Cache struct {
	mu      sync.Mutex // guards the fields below; held while a marker is encoded
	entries [cacheSize]cacheEntry
	next    int
	// settled is a delivered set that is at least settledAfter old. settling is the set that was
	// delivered at rotatedAt, and replaces settled once it has reached that age.
	settled, settling *seen.Set
	rotatedAt         time.Time
}

// cacheEntry is a marker and its text.
type cacheEntry struct {
	text    string
	marker  *Marker
	written bool   // the marker was encoded by Text, not parsed
	hash    uint64 // hash of the seen set; valid only if written is set
}

// Text returns the marker for a set of delivered writes. The cache retains the set, so the caller
// must not modify it afterwards.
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

// Parse is like the function Parse, but caches the result.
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

// addEntry replaces the oldest entry. The caller must hold c.mu.
func (c *Cache) addEntry(e cacheEntry) {
	c.entries[c.next] = e
	c.next = (c.next + 1) % cacheSize
}

// formatMarker returns the whole form if it fits in MaxLength, and otherwise the folded form. The
// caller must hold c.mu.
func (c *Cache) formatMarker(delivered *seen.Set) string {
	origins := 0
	for range delivered.All() {
		origins++
	}
	if origins == 0 {
		return Beginning
	}
	if origins <= MaxLength/13 { // an origin takes at least 10 bytes, or 13 characters
		if text := formatWhole(delivered); len(text) <= MaxLength {
			return text
		}
	}
	if text := formatFolded(delivered, c.unsettledOrigins(delivered)); len(text) <= MaxLength {
		return text
	}
	// The unsettled origins do not fit. Without them the marker may not be decodable, in which case
	// the watch restarts from the beginning.
	return formatFolded(delivered, new(seen.Set))
}

// unsettledOrigins returns the subset of delivered for the origins whose gaps may still be filled.
// The folded table cannot represent them, because a node that has since filled some gaps could not
// determine which of those writes the client is missing.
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
			_ = unsettled.ParseCounters(origin, delivered.Counters(origin)) // cannot fail on the output of Counters
		}
	}
	return unsettled
}
