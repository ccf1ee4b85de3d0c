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
	// surveyAge is how old the numbers in CollectorStats may be: counting goes through all tombstones.
	surveyAge = 5 * time.Second
	// blockedLogPause is how often the log names the nodes that block the collection of tombstones.
	blockedLogPause = time.Hour
)

// Collector drops tombstones of this node once no older write of their keys can arrive any more.
// Each node does so by itself. Safe for concurrent use.
//
// It works in rounds. A round begins with the tombstones that are stable, see stability, and are in
// no earlier round. It ends when this process has been running for another Config.TombstoneAge, and
// drops those of them that still are. Rounds overlap, so that no tombstone waits for an earlier round
// to end, which would double the memory that tombstones take.
type Collector struct {
	cfg config

	rounds []*collection // in progress, oldest first; only Run uses them
	// absences is for how long each node has not been live, counted like the age of a round. Only Run
	// uses it.
	absences map[string]time.Duration
	// blockedSince is when tombstones were first found blocked, or when the log last named the nodes
	// that block them; zero if none are. Only Run uses it.
	blockedSince time.Time
	// unlogged is how many tombstones were dropped since loggedAt. While rounds keep ending, only one
	// line is logged per Config.TombstoneAge. Only Run uses them.
	unlogged uint64
	loggedAt time.Time

	collected atomic.Uint64
	last      atomic.Pointer[survey]
}

// collection is one round.
type collection struct {
	tombstones *seen.Set // the dots of those that were stable when the round began
	seen       *seen.Set // what this node had seen then
	// age is for how long this process has been running since then, pauses included that were too
	// short to be noticed.
	age time.Duration
}

// survey is the result of going through all tombstones. It is never changed.
type survey struct {
	at          time.Time
	fingerprint uint64 // of all that the result depends on, but for the clock
	stable      uint64 // how many tombstones wait for no node
	// blocked is how many tombstones wait for each node, this one included, and oldest when the first
	// of their keys was deleted.
	blocked map[string]uint64
	oldest  map[string]time.Time
	// expired has, for each node, one tombstone of an expired value that waits for it. Their timestamps
	// say when the values were written, so their age has to be observed.
	expired map[string]sighting
}

// sighting is when a survey first found the tombstone with a dot.
type sighting struct {
	dot version.Dot
	at  time.Time // by the wall clock
}

// CollectorStats is what a Collector has done, and what it cannot do yet.
type CollectorStats struct {
	// Tombstones is how many there are on this node.
	Tombstones uint64
	// Collected is how many were dropped since the start of this process.
	Collected uint64
	// Blocked is, by node id, how many tombstones wait for that node, because it is not known yet that
	// this node has pulled them from there. A tombstone may wait for several nodes. It waits for this
	// node itself if it is ahead of its clock. Nodes for which none waits are left out. The numbers
	// may be a few seconds old. The caller owns the map.
	Blocked map[string]uint64
	// BlockedFor is how long ago the first of those keys was deleted, by the wall clock. For an
	// expired value, it counts from when this process first noticed the tombstone. While clients
	// delete, some tombstones always wait, but none for long. The caller owns the map.
	BlockedFor map[string]time.Duration
}

// Run collects until ctx ends. It starts no goroutines and is called once.
func (c *Collector) Run(ctx context.Context) {
	interval := c.cfg.TombstoneAge / replica.AgeSteps
	for last := time.Now(); wait.Sleep(ctx, interval) == nil; {
		now := time.Now()
		passed := now.Sub(last)
		if passed >= 2*interval {
			// This process was frozen or starved, and has not received what was on its way meanwhile. An
			// older write that waits in a socket must still find the tombstone.
			passed = 0
		}
		last = now
		c.advanceRounds(ctx, passed)
		c.vacateAbsent(ctx, passed)
	}
}

// advanceRounds makes the rounds older by passed, ends those that are old enough, and begins the
// next one.
func (c *Collector) advanceRounds(ctx context.Context, passed time.Duration) {
	if c.cfg.Store.TombstoneCount() == 0 || c.cfg.Replica.CheckSynced() != nil {
		// A node that is not synced does not know what it lacks. What others reported to it before may
		// not hold any more when it is synced again.
		c.rounds = nil
		c.blockedSince = time.Time{}
		return
	}
	for _, round := range c.rounds {
		round.age += passed
	}
	for len(c.rounds) > 0 && c.rounds[0].age >= c.cfg.TombstoneAge {
		c.dropTombstones(ctx, c.rounds[0])
		c.rounds = slices.Delete(c.rounds, 0, 1)
	}
	c.beginRound()
}

// beginRound begins a round, unless all stable tombstones are in one already.
func (c *Collector) beginRound() {
	if err := c.cfg.Replica.Memory.Save(); err != nil {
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

// dropTombstones ends a round.
func (c *Collector) dropTombstones(ctx context.Context, round *collection) {
	store := c.cfg.Store
	// Save this before anything is dropped, so that a node or client that finds no record can know
	// that there was one. It is what was seen when the round began: peers that keep up have that much.
	if err := c.cfg.Replica.Memory.Collect(round.seen.Until(round.tombstones)); err != nil {
		c.cfg.Logger.Warn("cannot purge tombstones", "error", err)
		return
	}
	// Again: while the disk was awaited, a node may have been enrolled, or have given up its data.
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
	if c.unlogged += dropped; c.unlogged > 0 && (len(c.rounds) == 1 || time.Since(c.loggedAt) >= c.cfg.TombstoneAge) {
		c.cfg.Logger.Info("tombstones were collected", "number", c.unlogged, "left", store.TombstoneCount())
		c.unlogged = 0
		c.loggedAt = time.Now()
	}
}

// logBlocked logs which nodes block the collection of tombstones, if that goes on for long.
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

// Stats returns what was done so far, and which nodes block the collection of tombstones. If the
// last survey is too old, it goes through all tombstones.
func (c *Collector) Stats() CollectorStats {
	tombstones := uint64(c.cfg.Store.TombstoneCount())
	last := c.last.Load()
	if tombstones > 0 && time.Since(last.at) >= surveyAge {
		if s := c.stability(); last.fingerprint != c.fingerprint(s) {
			last = c.surveyTombstones(s, func(version.Dot) {})
		}
	}
	stats := CollectorStats{Tombstones: tombstones, Collected: c.collected.Load(), Blocked: make(map[string]uint64), BlockedFor: make(map[string]time.Duration)}
	if tombstones > 0 {
		maps.Copy(stats.Blocked, last.blocked)
		for id, deletedAt := range last.oldest {
			stats.BlockedFor[id] = max(0, c.cfg.Replica.Now().Sub(deletedAt))
		}
	}
	return stats
}

// surveyTombstones goes through all tombstones, records the result and calls addStable with the
// dots of those that are stable.
func (c *Collector) surveyTombstones(s stability, addStable func(version.Dot)) *survey {
	found := &survey{
		at: time.Now(), fingerprint: c.fingerprint(s),
		blocked: make(map[string]uint64), oldest: make(map[string]time.Time), expired: make(map[string]sighting),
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

// addBlocked counts the tombstone at v, which waits for node id.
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

// stability returns the rule as of now.
//
// The View is read before the sets. A pull that is completed in between may bring a node that is
// not in the View. A tombstone that becomes stable by that pull is checked again with a later View
// before it is dropped.
func (c *Collector) stability() stability {
	view := c.cfg.Members.View()
	return newStability(view, c.cfg.Replica.Seen(), c.cfg.Replica.Memory.Pulled, c.cfg.Replica.Clock.Observe)
}

// fingerprint returns a hash of all that a survey with s depends on, but for the clock. What this
// node has seen changes with its tombstones, unless one comes back that was dropped.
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
