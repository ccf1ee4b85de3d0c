package repair

import (
	"context"
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// surveyAge is the maximum age of the counts in CollectorStats. They are cached because
	// counting scans all tombstones.
	surveyAge = 5 * time.Second
	// blockedLogPause is how often the nodes that block tombstone collection are logged.
	blockedLogPause = time.Hour
)

// Collector drops this node's tombstones once no older write of their keys can arrive. Each node
// collects independently. It is safe for concurrent use.
//
// It works in rounds. A round starts with the stable tombstones (see stability) that are not in an
// earlier round. After this process has run for another Config.TombstoneAge, the round drops those
// that are still stable. Rounds overlap, because waiting for an earlier round to finish would
// double the memory that tombstones use. Config.PurgeEarly can shorten the wait, but never affects
// which tombstones are stable.
type Collector struct {
	cfg config

	rounds []*collection // in progress, oldest first; only Run uses them
	// absences is how long each node has not been live, measured like the age of a round. Only Run
	// uses it.
	absences map[string]time.Duration
	// blockedSince is when tombstones were first found to be blocked, or when the blocking nodes
	// were last logged. It is zero if none are blocked. Only Run uses it.
	blockedSince time.Time
	// unlogged is the number of tombstones dropped since loggedAt. While rounds keep finishing,
	// only one line is logged per Config.TombstoneAge. Only Run uses these fields.
	unlogged uint64
	loggedAt time.Time

	collected atomic.Uint64
	last      atomic.Pointer[survey]
}

// collection is one round of a Collector.
type collection struct {
	tombstones *seen.Set // the dots of the tombstones that this round will drop
	seen       *seen.Set // this node's seen set at the start of the round
	// age is how long this process has run since the round started. It excludes long pauses of the
	// process.
	age time.Duration
}

// survey is the immutable result of a scan of all tombstones.
type survey struct {
	at          time.Time
	fingerprint uint64 // a hash of the survey's inputs, except the clock
	stable      uint64 // the number of tombstones that no node blocks
	// blocked is the number of tombstones that each node blocks, including this node. oldest is the
	// deletion time of the oldest of them.
	blocked map[string]uint64
	oldest  map[string]time.Time
	// expired holds, for each node, one blocked tombstone of an expired value. The timestamp of
	// such a tombstone is the time at which the value was written, so its age must be measured from
	// when it was first found.
	expired map[string]sighting
}

// sighting records when a survey first found a tombstone.
type sighting struct {
	dot version.Dot
	at  time.Time // by the wall clock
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
}

// Run collects tombstones until ctx is done. It starts no goroutines and must be called only once.
func (c *Collector) Run(ctx context.Context) {
	interval := c.cfg.TombstoneAge / replica.AgeSteps
	for last := time.Now(); wait.Sleep(ctx, interval) == nil; {
		now := time.Now()
		passed := now.Sub(last)
		if passed >= 2*interval {
			// This process was frozen or starved, and has not processed the messages that arrived
			// in the meantime. Do not count that time, because an older write that is waiting in a
			// socket buffer must still find the tombstone.
			passed = 0
		}
		last = now
		c.advanceRounds(ctx, passed)
		c.vacateAbsent(ctx, passed)
	}
}

// advanceRounds adds passed to the age of all rounds, finishes those that are old enough, and
// starts the next one.
func (c *Collector) advanceRounds(ctx context.Context, passed time.Duration) {
	if c.cfg.Store.TombstoneCount() == 0 || c.cfg.Replica.CheckSynced() != nil {
		// A node that is not synced does not know which writes it lacks. The peers' earlier reports
		// may no longer hold once it is synced again, so its rounds are discarded.
		c.rounds = nil
		c.blockedSince = time.Time{}
		return
	}
	for _, round := range c.rounds {
		round.age += passed
	}
	for len(c.rounds) > 0 && c.isDue(c.rounds[0]) {
		c.dropTombstones(ctx, c.rounds[0])
		c.rounds = slices.Delete(c.rounds, 0, 1)
	}
	c.beginRound()
}

// isDue reports whether a round is old enough to drop its tombstones.
func (c *Collector) isDue(round *collection) bool {
	early := c.cfg.TombstoneAge / replica.EarlyAgeDivisor
	return round.age >= c.cfg.TombstoneAge || round.age >= early && c.cfg.PurgeEarly(early)
}

// beginRound starts a round, unless every stable tombstone is already in one. It first saves the
// history of pulls, because only durable pulls make a tombstone stable.
func (c *Collector) beginRound() {
	if err := c.cfg.Replica.SyncHistory.Save(); err != nil {
		c.cfg.Logger.Warn("cannot purge tombstones", "error", err)
		return
	}
	s := c.stability()
	last := c.last.Load()
	if last.fingerprint != c.fingerprint(s) || last.stable > 0 || last.blocked[s.self] > 0 {
		var dots []version.Dot
		c.surveyTombstones(s, func(d version.Dot) {
			if !slices.ContainsFunc(c.rounds, func(round *collection) bool { return round.tombstones.Has(d) }) {
				dots = append(dots, d)
			}
		})
		if len(dots) > 0 {
			c.rounds = append(c.rounds, &collection{tombstones: seen.Of(dots...), seen: s.local})
		}
	}
	c.logBlocked()
}

// dropTombstones finishes a round by dropping those of its tombstones that are still stable.
func (c *Collector) dropTombstones(ctx context.Context, round *collection) {
	store := c.cfg.Store
	// Record the collection before dropping anything, so that a node or client can detect that it
	// may have missed a deletion. Use the seen set from the start of the round, which all healthy
	// peers have reached by now.
	if err := c.cfg.Replica.SyncHistory.Collect(round.seen.Until(round.tombstones)); err != nil {
		c.cfg.Logger.Warn("cannot purge tombstones", "error", err)
		return
	}
	// Evaluate stability again, because a node may have been enrolled or discarded its data while
	// this node waited for the disk.
	s := c.stability()
	var dropped uint64
	for key, v := range store.Tombstones() {
		if ctx.Err() != nil {
			break
		}
		if !round.tombstones.Has(v.Dot) || len(s.blockers(v)) > 0 {
			continue
		}
		isDropped, err := store.Drop(key, v)
		if err != nil {
			c.cfg.Logger.Warn("cannot purge tombstone", "key", key, "error", err)
			break
		}
		if isDropped {
			dropped++
		}
	}
	c.collected.Add(dropped)
	c.unlogged += dropped
	if c.unlogged > 0 && (len(c.rounds) == 1 || time.Since(c.loggedAt) >= c.cfg.TombstoneAge) {
		c.cfg.Logger.Info("tombstones were collected", "number", c.unlogged, "left", store.TombstoneCount())
		c.unlogged = 0
		c.loggedAt = time.Now()
	}
}

// logBlocked logs the nodes that block tombstones, once per blockedLogPause while any are blocked.
func (c *Collector) logBlocked() {
	blocked := c.last.Load().blocked
	switch now := time.Now(); {
	case len(blocked) == 0:
		c.blockedSince = time.Time{}
	case c.blockedSince.IsZero():
		c.blockedSince = now
	case now.Sub(c.blockedSince) >= blockedLogPause:
		c.blockedSince = now
		for _, id := range slices.Sorted(maps.Keys(blocked)) {
			c.cfg.Logger.Info("tombstones wait for a node", "node", id, "number", blocked[id])
		}
	}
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
		maps.Copy(stats.Blocked, last.blocked)
		for id, deletedAt := range last.oldest {
			stats.BlockedFor[id] = max(0, c.cfg.Replica.Now().Sub(deletedAt))
		}
	}
	return stats
}

// surveyTombstones scans all tombstones and caches the result. It calls addStable with the dot of
// each stable tombstone.
func (c *Collector) surveyTombstones(s stability, addStable func(version.Dot)) *survey {
	found := &survey{
		at:          time.Now(),
		fingerprint: c.fingerprint(s),
		blocked:     make(map[string]uint64),
		oldest:      make(map[string]time.Time),
		expired:     make(map[string]sighting),
	}
	before := c.last.Load()
	now := c.cfg.Replica.Now()
	for _, p := range s.others {
		if first, known := before.expired[p.id]; known && !p.pulled.Has(first.dot) {
			found.expired[p.id] = first
		}
	}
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
	c.last.Store(found)
	return found
}

// addBlocked counts a tombstone with version v that node id blocks.
func (s *survey) addBlocked(id string, v version.Version, now time.Time) {
	s.blocked[id]++
	deletedAt := v.Time()
	if replica.IsExpiry(v) {
		if _, known := s.expired[id]; !known {
			s.expired[id] = sighting{v.Dot, now}
		}
		deletedAt = s.expired[id].at
	}
	if first, known := s.oldest[id]; !known || deletedAt.Before(first) {
		s.oldest[id] = deletedAt
	}
}

// stability returns the stability rule for the current state.
//
// It reads the View before the sets. A pull that completes in between may introduce a node that is
// not in the View. That is safe, because each tombstone is checked again with a later View before
// it is dropped.
func (c *Collector) stability() stability {
	view := c.cfg.Members.View()
	return newStability(view, c.cfg.Replica.Seen(), c.cfg.Replica.SyncHistory.Pulled, c.cfg.Replica.Clock.Observe)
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
