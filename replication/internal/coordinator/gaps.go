package coordinator

import (
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// maxGaps bounds the memory of gaps. A version that does not fit may leave a gap of a few bytes.
const maxGaps = 1 << 14

// gaps holds the versions that this process has created and that no replica may have stored, usually
// because promises rejected them. The dot of such a version would be missing from all seen sets
// forever. It may be marked as seen once this node has a newer record of the key, which often arrives
// only after the request has finished.
type gaps struct {
	mu   sync.Mutex // guards open
	open []gap
}

type gap struct {
	key     string
	version version.Version
	since   time.Time
}

func (g *gaps) add(open gap) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.open) < maxGaps {
		g.open = append(g.open, open)
	}
}

func (g *gaps) takeAll() []gap {
	g.mu.Lock()
	defer g.mu.Unlock()
	open := g.open
	g.open = nil
	return open
}

// TrackGap passes a version of key that all replicas may reject to the following calls of CloseGaps.
// It does not block.
func (c *Coordinator) TrackGap(key string, v version.Version) { c.gaps.add(gap{key, v, time.Now()}) }

// CloseGaps marks the tracked versions as seen that a newer local record has replaced. It must be
// called periodically, and blocks on the disk.
func (c *Coordinator) CloseGaps() { c.closeGaps(c.gaps.takeAll()) }

// markSeen is like TrackGap, but makes the first attempt immediately, in the background.
func (c *Coordinator) markSeen(key string, versions []version.Version) {
	if len(versions) == 0 {
		return
	}
	open := make([]gap, len(versions))
	for i, v := range versions {
		open[i] = gap{key, v, time.Now()}
	}
	c.sender.Running.Go(func() { c.closeGaps(open) })
}

// closeGaps closes the gaps that it can, and tracks the others until all promises have expired.
func (c *Coordinator) closeGaps(open []gap) {
	if len(open) == 0 {
		return
	}
	local := c.replica.Seen()
	var dots []version.Dot
	for _, g := range open {
		if local.Has(g.version.Dot) {
			continue
		}
		current, err := c.replica.Store.Lookup(g.key)
		if err == nil && g.version.Compare(current.Version) < 0 {
			dots = append(dots, g.version.Dot)
		} else if time.Since(g.since) < replica.MinTombstoneAge {
			c.gaps.add(g)
		}
	}
	c.addToSeen(dots)
}

// addToSeen adds dots to this node's seen set.
func (c *Coordinator) addToSeen(dots []version.Dot) {
	if len(dots) > 0 {
		_ = c.replica.Store.Unite(seen.Of(dots...)) // a failure only leaves a harmless gap
	}
}
