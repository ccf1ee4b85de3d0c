package revisions

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

const (
	// trimDelay is how long a node collects the keys that it has written before it trims them.
	trimDelay = time.Second
	// sweepInterval is how often a member checks all revisions.
	sweepInterval = time.Minute
	// maxWritten limits the collected keys. Beyond it, the node checks all revisions instead.
	maxWritten = 10_000
	// allKeys stands for all keys among the collected ones.
	allKeys = ""
	// trimBatch is the number of records that are deleted together.
	trimBatch = 512
	// Shrink frees at least 1/shrinkFraction of the revisions, up to maxExtraShrink bytes, so that it runs rarely.
	shrinkFraction = 8
	maxExtraShrink = 16 << 20
	// stillCurrent is added to the end of the revision of a current value. It is beyond every time of a version.
	stillCurrent = 1 << 62
)

// cutoffFunc returns the time in Unix nanoseconds up to which the revisions of a rule must have ended to be deleted.
type cutoffFunc func(rule) int64

// keepAll is the cutoffFunc that deletes nothing because of its age.
func keepAll(rule) int64 { return 0 }

// ends returns for each revision when it was replaced, in Unix nanoseconds. The last revision of a deleted key ends
// when it is recorded. current describes the key's record.
func (g group) ends(current replication.Meta) []int64 {
	ends := make([]int64, len(g.slots))
	for i := range g.slots {
		ends[i] = g.slots[min(i+1, len(g.slots)-1)].entries[0].Version.Wall
	}
	if last := len(ends) - 1; isLive(current) && current.Version == g.newest() {
		ends[last] += stillCurrent
	} else if last >= 0 {
		ends[last] = max(ends[last], current.Version.Wall)
	}
	for i := 1; i < len(ends); i++ { // erasing rewrites records
		ends[i] = max(ends[i], ends[i-1])
	}
	return ends
}

// excess returns how many of the oldest revisions in g must be deleted, and whether the cutoff applies to any.
func (g group) excess(all rules, current replication.Meta, cutoff cutoffFunc) (count int, hasAged bool) {
	if !all.covers(g.key) {
		return len(g.slots), false
	}
	r := all[all.index(g.key)]
	aged, _ := slices.BinarySearch(g.ends(current), cutoff(r)+1)
	return max(aged, len(g.slots)-r.Revisions), aged > 0
}

// trim deletes the excess revisions of groups, and returns their number.
func (s *Recorder) trim(ctx context.Context, groups iter.Seq2[group, error], cutoff cutoffFunc) (deleted int, _ error) {
	var batch []group
	size := 0
	flush := func() error {
		n, err := s.deleteExcess(ctx, batch, cutoff)
		deleted += n
		batch = nil
		size = 0
		return err
	}
	for g, err := range groups {
		if err != nil {
			return deleted, err
		}
		if count, _ := g.excess(s.localSetting().rules, s.lookup(g.key), cutoff); count > 0 {
			batch = append(batch, g)
			size += count
		}
		if size >= trimBatch {
			if err := flush(); err != nil {
				return deleted, err
			}
		}
	}
	err := flush()
	return deleted, err
}

// lookup returns the metadata of this node's record of key, or zero without a readable record.
func (s *Recorder) lookup(key string) replication.Meta {
	meta, _ := s.replica.Store.Lookup(key)
	return meta
}

// deleteExcess is one step of trim. It decides by the rules that a majority has now.
func (s *Recorder) deleteExcess(ctx context.Context, batch []group, cutoff cutoffFunc) (deleted int, _ error) {
	if len(batch) == 0 {
		return 0, nil
	}
	all, err := s.readRules(ctx)
	if err != nil {
		return 0, err
	}
	now := s.now().UnixNano()
	var entries []replication.Entry
	for _, g := range batch {
		count, hasAged := g.excess(all, s.lookup(g.key), cutoff)
		if hasAged {
			horizon := min(cutoff(all[all.index(g.key)]), now)
			if count == len(g.slots) && s.hasVanished(ctx, g) {
				horizon = now
			}
			if err := s.moveHorizon(ctx, g.key, time.Unix(0, horizon)); err != nil {
				return 0, err
			}
		}
		deleted += count
		for _, stored := range g.slots[:count] {
			entries = append(entries, stored.entries...)
		}
	}
	for part := range slices.Chunk(entries, trimBatch) {
		if _, err := s.cfg.Coordinator.DeleteVersions(ctx, part); err != nil {
			return 0, err
		}
	}
	return deleted, nil
}

// hasVanished reports whether the key of g may have been deleted at an unknown time, without a revision.
func (s *Recorder) hasVanished(ctx context.Context, g group) bool {
	if isLive(s.lookup(g.key)) {
		return false
	}
	last, _ := s.readRevision(ctx, g.slots[len(g.slots)-1].entries[0].Key) // zero after an error
	return !last.Deleted
}

// Shrink deletes the oldest revisions of the keys with a prefix, if excess returns a positive number of bytes. It
// reports whether the keys have a history and no excess remains.
func (s *Recorder) Shrink(ctx context.Context, prefix string, excess func() int64) bool {
	if len(s.localSetting().rules.overlapping(prefix)) == 0 {
		return false
	}
	if excess() <= 0 {
		return true
	}
	s.shrinking.Lock()
	defer s.shrinking.Unlock()
	needed := excess() // another call may have made space
	if needed <= 0 {
		return true
	}
	cutoff, total := s.cutoffToFree(ctx, prefix, needed)
	// After an error, the caller's write is rejected or its eviction continues. Their next call retries.
	deleted, _ := s.trim(ctx, s.groups(ctx, prefix, ""), func(rule) int64 { return cutoff })
	return deleted > 0 && total >= needed
}

// cutoffToFree returns the cutoff that frees the needed bytes among the revisions of a prefix, or all of them. total is
// the disk space of all of them.
func (s *Recorder) cutoffToFree(ctx context.Context, prefix string, needed int64) (cutoff, total int64) {
	type candidate struct{ end, bytes int64 }
	var candidates []candidate
	for g := range s.groups(ctx, prefix, "") { // trim meets any error again
		for i, end := range g.ends(s.lookup(g.key)) {
			for _, e := range g.slots[i].entries {
				candidates = append(candidates, candidate{end, disk.FileBytes(e.Key, e.Size)})
				total += disk.FileBytes(e.Key, e.Size)
			}
		}
	}
	slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.end, b.end) })
	needed = max(needed, min(total/shrinkFraction, maxExtraShrink))
	for i := 0; i < len(candidates) && needed > 0; i++ {
		cutoff = candidates[i].end
		needed -= candidates[i].bytes
	}
	return cutoff, total
}

// requestTrim makes Run trim the revisions of key soon.
func (s *Recorder) requestTrim(key string) {
	s.mu.Lock()
	if s.written == nil {
		s.written = make(map[string]bool)
	}
	if len(s.written) >= maxWritten {
		key = allKeys
	}
	s.written[key] = true
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Run keeps the revisions within their limits until ctx is done. It trims the keys that this node has written, and
// periodically checks all others. The members do not coordinate, because it is harmless if two delete a revision.
func (s *Recorder) Run(ctx context.Context) {
	sweeps := time.NewTicker(sweepInterval)
	defer sweeps.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-sweeps.C:
			if view := s.replica.Members.View(); view.Synced && view.InForce(view.Self) {
				s.requestTrim(allKeys)
			}
		case <-s.wake:
			if sleep.For(ctx, trimDelay) != nil {
				return
			}
			if err := s.trimWritten(ctx); err != nil && ctx.Err() == nil {
				s.cfg.Logger.Debug("cannot trim the history; the next sweep retries", "error", err)
			}
		}
	}
}

// trimWritten trims the keys that requestTrim has collected.
func (s *Recorder) trimWritten(ctx context.Context) error {
	s.mu.Lock()
	written := s.written
	s.written = nil
	s.mu.Unlock()
	if !written[allKeys] {
		_, err := s.trim(ctx, func(yield func(group, error) bool) {
			for key := range written {
				if !yield(s.groupOf(key)) {
					return
				}
			}
		}, keepAll)
		return err
	}
	cutoff := keepAll
	if now, isKnown := s.agreedTime(); isKnown { // a wrong clock must not delete the history
		cutoff = func(r rule) int64 { return now.Add(-r.MaxAge()).UnixNano() }
	}
	_, err := s.trim(ctx, s.groups(ctx, "", ""), cutoff)
	return err
}
