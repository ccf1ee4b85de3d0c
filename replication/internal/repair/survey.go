package repair

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// surveyAge is the maximum age of the counts in CollectorStats. They are cached because
	// counting scans all tombstones.
	surveyAge = 5 * time.Second
	// minStall spans several exchanges. It keeps Blocker from reporting healthy nodes if
	// Config.TombstoneAge is very short.
	minStall = 10 * time.Second
)

// survey is the immutable result of a scan of all tombstones.
type survey struct {
	at          time.Time
	fingerprint uint64 // a hash of the survey's inputs, except the clock
	stable      uint64 // the number of tombstones that no node blocks
	// blocked is the number of tombstones that each node blocks, including this node. oldest is the
	// deletion time of the oldest of them.
	blocked map[string]uint64
	oldest  map[string]time.Time
	// sightings holds one tombstone for each node in blocked. Later surveys keep it for as long as
	// the node blocks it. This measures the delay without timestamps, which mislead after a restore,
	// with a wrong clock, and for expired values.
	sightings map[string]sighting
}

// sighting records when a survey first found a tombstone.
type sighting struct {
	version version.Version
	at      time.Time
}

// CollectorStats reports the work of a Collector, and the nodes that block it.
type CollectorStats struct {
	// Tombstones is the number of tombstones on this node.
	Tombstones uint64
	// Collected is the number of tombstones that this process has dropped.
	Collected uint64
	// Blocked is the number of tombstones that each node blocks, by node id. A peer blocks a
	// tombstone until this node has pulled it from that peer, and this node blocks one that is
	// ahead of its clock. Several nodes can block the same tombstone. Nodes that block none are
	// omitted. The counts may be a few seconds old. The caller owns the map.
	Blocked map[string]uint64
	// BlockedFor is the age of the oldest tombstone that each node blocks, by the wall clock. For
	// an expired value, it counts from when this process first found the tombstone. While clients
	// delete keys, some tombstones are always blocked, but none for long. The caller owns the map.
	BlockedFor map[string]time.Duration
	// Blocker and BlockerDelay are the result of Collector.Blocker.
	Blocker      string
	BlockerDelay time.Duration
}

// Stats returns the current counts, and the nodes that block tombstone collection. It scans all
// tombstones if the last survey is outdated.
func (c *Collector) Stats() CollectorStats {
	tombstones := uint64(c.cfg.Store.TombstoneCount())
	last := c.last.Load()
	if tombstones > 0 && time.Since(last.at) >= surveyAge {
		if s := c.stability(); last.fingerprint != c.fingerprint(s) {
			last = c.surveyTombstones(s, func(version.Dot) {})
		}
	}
	stats := CollectorStats{
		Tombstones: tombstones,
		Collected:  c.collected.Load(),
		Blocked:    make(map[string]uint64),
		BlockedFor: make(map[string]time.Duration),
	}
	if tombstones > 0 {
		stats.Blocker, stats.BlockerDelay = c.Blocker()
		maps.Copy(stats.Blocked, last.blocked)
		for id, deletedAt := range last.oldest {
			stats.BlockedFor[id] = max(0, c.cfg.Replica.Now().Sub(deletedAt))
		}
	}
	return stats
}

// Blocker returns the id of the node that has been holding up the collection for the longest time, and
// that time. It ignores delays below the shortest age of a tombstone. It also returns zero values if
// this node or the majority is impaired, because the healthy nodes would then get the blame. Blocker
// does not scan the tombstones.
func (c *Collector) Blocker() (id string, delay time.Duration) {
	view := c.cfg.Members.View()
	if !isServing(view) {
		return "", 0
	}
	now := time.Now()
	last := c.last.Load()
	for _, m := range view.Members {
		if first, blocks := last.sightings[m.ID]; blocks && now.Sub(first.at) > delay && last.blames(view, m.ID) {
			id = m.ID
			delay = now.Sub(first.at)
		}
	}
	if delay < max(minStall, c.cfg.TombstoneAge/replica.EarlyAgeDivisor) {
		return "", 0
	}
	return id, delay
}

// blames reports whether node id blocks far more tombstones than a majority of the members does. If this
// node is behind with its own pulls, all its peers seem to block about the same number.
func (s *survey) blames(view *quorum.View, id string) bool {
	return view.HasMajority(func(i int) bool {
		return i == view.SelfIndex || 2*s.blocked[view.Members[i].ID] < s.blocked[id]
	})
}

// surveyTombstones scans all tombstones and caches the result. It calls addStable with the dot of
// each stable tombstone.
func (c *Collector) surveyTombstones(s stability, addStable func(version.Dot)) *survey {
	found := &survey{
		at:          time.Now(),
		fingerprint: c.fingerprint(s),
		blocked:     make(map[string]uint64),
		oldest:      make(map[string]time.Time),
		sightings:   make(map[string]sighting),
	}
	for id, first := range c.last.Load().sightings {
		if slices.Contains(s.blockers(first.version), id) {
			found.sightings[id] = first
		}
	}
	now := c.cfg.Replica.Now()
	for _, v := range c.cfg.Store.Tombstones() {
		blockers := s.blockers(v)
		if len(blockers) == 0 {
			found.stable++
			addStable(v.Dot)
		}
		for _, id := range blockers {
			found.addBlocked(id, v, now)
		}
	}
	maps.DeleteFunc(found.sightings, func(id string, _ sighting) bool { return found.blocked[id] == 0 })
	c.last.Store(found)
	return found
}

// addBlocked counts a tombstone with version v that node id blocks. now is the wall time.
func (s *survey) addBlocked(id string, v version.Version, now time.Time) {
	s.blocked[id]++
	first, known := s.sightings[id]
	if !known || first.at.Equal(s.at) && v.Compare(first.version) < 0 {
		first = sighting{v, s.at}
		s.sightings[id] = first
	}
	deletedAt := v.Time()
	if replica.IsExpiry(v) { // it has the timestamp of its value
		deletedAt = now.Add(first.at.Sub(s.at))
	}
	if oldest, known := s.oldest[id]; !known || deletedAt.Before(oldest) {
		s.oldest[id] = deletedAt
	}
}

// fingerprint returns a hash of all inputs of a survey with s, except the clock. The seen set and
// the count represent the tombstones, because a new tombstone changes the seen set unless it was
// dropped here before.
func (c *Collector) fingerprint(s stability) uint64 {
	h := fnv.New64a()
	add := func(id string, number uint64) {
		b := binary.BigEndian.AppendUint64([]byte(id), number)
		_, _ = h.Write(append(b, 0)) // the error is always nil
	}
	add("", uint64(c.cfg.Store.TombstoneCount()))
	add(s.self, s.local.Hash())
	for _, p := range s.others {
		add(p.id, p.pulled.Hash())
	}
	return h.Sum64()
}
