package disk

import (
	"fmt"
	"strings"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/disk/journal"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// replayBatch is the number of changes per batch for the goroutine that updates the index.
	replayBatch = 512
	// seenBatch is the number of versions that are added to the seen set in bulk, which is cheaper
	// than adding them one by one.
	seenBatch = 1 << 16
)

// replayer restores the state of the store from the entries of the journal. The goroutine that
// calls replayEntry verifies and decodes entries and updates the history. Another goroutine applies
// changes to the index, which takes as long.
type replayer struct {
	store *Store
	// lost is set when entries are missing. From then on, the replayer ignores dots without a
	// record and merged seen sets, because they may rely on a lost record. The node then fetches
	// those records from its peers. Records are still accepted, because they rely on no other
	// entry, and so are renewals whose base is intact.
	lost         bool
	gaps         journalGaps
	hasRenewals  bool
	seenVersions []version.Version // to be added to the history
	batch        []change
	queue        chan []change
	freeBatches  chan []change // for reuse
	done         chan struct{}
}

// change is the effect of a journal entry on one key.
type change struct {
	key     string
	meta    replication.Meta // has only the version if dropped is set
	at      journal.Position // of the entry, or of its base if it is a renewal
	dropped bool
}

// startReplay returns a replayer. The caller must call finish.
func (s *Store) startReplay() *replayer {
	r := &replayer{
		store:       s,
		queue:       make(chan []change, 4),
		freeBatches: make(chan []change, 8),
		done:        make(chan struct{}),
	}
	go func() {
		defer close(r.done)
		for batch := range r.queue {
			for i := range batch {
				s.applyChange(&batch[i])
			}
			// This never blocks, because the channel has capacity for all batches.
			r.freeBatches <- batch[:0]
		}
	}()
	return r
}

// replayEntry implements journal.Replay.
func (r *replayer) replayEntry(at journal.Position, payload []byte, damage error) error {
	if damage == nil {
		damage = r.decodeEntry(at, payload)
	}
	if damage == nil {
		r.gaps.addEntry(at)
	} else {
		r.gaps.addDamage()
		r.lost = true
		r.store.logger.Error("journal is corrupt; writes may be lost", "error", damage)
		if err := r.store.recordLoss(damage); err != nil {
			return err
		}
	}
	if len(r.seenVersions) >= seenBatch {
		r.addSeen()
	}
	return nil
}

// decodeEntry processes an entry. It returns an error if the entry is invalid.
func (r *replayer) decodeEntry(at journal.Position, payload []byte) error {
	kind := byte(0)
	data := payload
	if len(payload) > 0 {
		kind = payload[0]
		data = payload[1:]
	}
	h := r.store.history
	switch kind {
	case recordEntry:
		record, err := parseRecord(data)
		if err != nil {
			return err
		}
		r.seenVersions = append(r.seenVersions, record.Version)
		r.queueChange(change{key: record.Key, meta: record.Meta(), at: at})
	case renewalEntry:
		return r.replayRenewal(data)
	case dotsEntry:
		versions, err := decodeDots(data)
		if err != nil {
			return err
		}
		if r.lost {
			h.raiseFloorTo(versions) // without the lock: no other goroutine uses the history yet
		} else {
			r.seenVersions = append(r.seenVersions, versions...)
		}
	case historyEntry:
		more, err := decodeHistory(data)
		if err != nil {
			return err
		}
		if r.lost {
			more.seen = new(seen.Set)
		}
		h.merge(more)
	case dropEntry:
		key, v, err := decodeDrop(data)
		if err != nil {
			return err
		}
		h.addDrop(v)
		r.queueChange(change{key: key, meta: replication.Meta{Version: v}, at: at, dropped: true})
	default:
		return fmt.Errorf("%w: unknown entry kind %q", ErrBadContent, kind)
	}
	return nil
}

// replayRenewal processes a renewal entry. A renewal without its base is lost too, and its dot is
// not marked as seen.
func (r *replayer) replayRenewal(data []byte) error {
	c, err := decodeRenewal(data)
	if err != nil {
		return err
	}
	r.hasRenewals = true
	switch {
	case r.gaps.wasReplayed(c.at):
		r.seenVersions = append(r.seenVersions, c.meta.Version)
		r.queueChange(c)
	// Without a snapshot, replay may start among segments that a checkpoint was removing. The files
	// have their records.
	case r.lost || r.store.scannedFiles:
		r.store.history.raiseFloorTo([]version.Version{c.meta.Version})
	default:
		return fmt.Errorf("%w: the value of a renewal in segment %d is missing", ErrBadContent, r.gaps.last.Segment)
	}
	return nil
}

// queueChange passes a change to the other goroutine, in batches.
func (r *replayer) queueChange(c change) {
	r.batch = append(r.batch, c)
	if len(r.batch) < replayBatch {
		return
	}
	r.queue <- r.batch
	select {
	case r.batch = <-r.freeBatches:
	default:
		r.batch = make([]change, 0, replayBatch)
	}
}

// addSeen adds the collected versions to the history.
func (r *replayer) addSeen() {
	r.store.history.addVersions(r.seenVersions)
	r.seenVersions = r.seenVersions[:0]
}

// finish returns when all changes are applied.
func (r *replayer) finish() {
	r.addSeen()
	r.queue <- r.batch
	close(r.queue)
	<-r.done
}

// applyChange applies a change to the index. It also updates the dirty set for deletes, drops and
// keys that are already dirty. loadReplayed adds the other values later. The caller has exclusive
// access to the store.
func (s *Store) applyChange(c *change) {
	key := c.key
	v := c.meta.Version
	current, exists := s.index.Find(key)
	newer := v.Compare(current.Meta.Version)
	if c.meta.Deleted && exists && newer == 0 && !current.Damaged && !s.scannedFiles {
		return // the tombstone was relogged; see relogTombstones
	}
	if exists && newer < 0 { // if equal, its file may be half written
		return
	}
	replayed := &s.dirty.replayed
	known := s.dirty.get(key) != nil
	if !known {
		s.dirty.removeReplayed(current)
	}
	isClean := !known && (c.dropped || c.meta.Deleted) && s.needsNoRemoval(key)
	switch {
	case isClean && c.dropped:
		s.index.Remove(key)
	case isClean:
		s.index.Set(index.Entry{Key: key, Meta: c.meta, At: c.at})
	case c.dropped:
		s.index.Remove(key)
		s.dirty.put(key, &dirtyRecord{Version: v, dropped: true, at: c.at})
	case known || c.meta.Deleted:
		// The key is a part of a larger string.
		s.publishRecord(strings.Clone(key), &dirtyRecord{Meta: c.meta, at: c.at})
	default:
		s.index.Set(index.Entry{Key: key, Meta: c.meta, At: c.at})
		replayed.records++
		replayed.valueBytes += c.meta.Size
	}
}

// isReplayed reports whether e is a value that the journal has since the last snapshot.
func isReplayed(e index.Entry) bool {
	return e.At != (journal.Position{}) && !e.Meta.Deleted && !e.Damaged
}

// removeReplayed updates the count of replayed values when another record replaces e.
func (d *dirtySet) removeReplayed(e index.Entry) {
	if isReplayed(e) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.replayed.records--
		d.replayed.valueBytes -= e.Meta.Size
	}
}

// loadReplayed adds to the dirty set the values that Open found in the journal. Open leaves them
// out, so that a node with many is ready earlier. Until something is flushed, the positions in the
// index are sufficient.
func (s *Store) loadReplayed() {
	s.loadReplayedOnce.Do(func() {
		if !s.dirty.hasReplayed() {
			return
		}
		for e := range s.index.Scan("") {
			if isReplayed(e) {
				s.dirty.addReplayed(e.Key, &dirtyRecord{Meta: e.Meta, at: e.At})
			}
		}
		s.dirty.clearReplayed()
	})
}

// dirtyRecord returns the dirty record of key, or nil if its file is up to date.
func (s *Store) dirtyRecord(key string) *dirtyRecord {
	u := s.dirty.get(key)
	if u == nil && s.dirty.hasReplayed() {
		if e, _ := s.index.Find(key); isReplayed(e) {
			return &dirtyRecord{Meta: e.Meta, at: e.At}
		}
	}
	return u
}
