package revisions

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// group lists the revisions of one key in the local store.
type group struct {
	key   string
	slots []slot // oldest first
	last  string // the highest name of their records
}

// slot lists the records of one revision. There are two if a value was found before its writer recorded it. The first
// one then has the author.
type slot struct {
	version version.Version
	entries []replication.Entry
}

// add adds the record of the revision with version v. Records must be added in the order of their names.
func (g *group) add(e replication.Entry, v version.Version) {
	byVersion := func(s slot, v version.Version) int { return s.version.Compare(v) }
	i, exists := slices.BinarySearchFunc(g.slots, v, byVersion)
	if !exists {
		g.slots = slices.Insert(g.slots, i, slot{version: v})
	}
	g.slots[i].entries = append(g.slots[i].entries, e)
	g.last = e.Key
}

// newest returns the version of the newest revision, or zero.
func (g group) newest() version.Version {
	if len(g.slots) == 0 {
		return version.Version{}
	}
	return g.slots[len(g.slots)-1].version
}

// scan yields the live local records with a prefix that sort after after. It stops after an error.
func (s *Recorder) scan(prefix, after string) iter.Seq2[replication.Entry, error] {
	return func(yield func(replication.Entry, error) bool) {
		span := replication.Span{Prefix: prefix, After: after, Limit: replication.MaxSpan}
		for more := true; more; {
			page, err := s.replica.Store.Range(span)
			if err != nil {
				yield(replication.Entry{}, err)
				return
			}
			for _, e := range page.Entries {
				if !e.Deleted && !yield(e, nil) {
					return
				}
				span.After = e.Key
			}
			more = page.More
		}
	}
}

// groupOf returns the local revisions of key.
func (s *Recorder) groupOf(key string) (group, error) {
	g := group{key: key}
	wanted := stemOf(key)
	for e, err := range s.scan(wanted, "") {
		if err != nil {
			return group{}, err
		}
		if stem, v, _ := parseName(e.Key); stem == wanted {
			g.add(e, v)
		}
	}
	return g, nil
}

// groups yields the local revisions of the keys with a prefix, from the records whose names sort after after. It stops
// after an error.
func (s *Recorder) groups(ctx context.Context, prefix, after string) iter.Seq2[group, error] {
	return func(yield func(group, error) bool) {
		var g group
		var current string // the stem of g
		finish := func() bool { return g.key == "" || !strings.HasPrefix(g.key, prefix) || yield(g, nil) }
		for e, err := range s.scan(replication.HistoryRange(prefix), after) {
			stem, v, invalid := parseName(e.Key)
			if err == nil && invalid != nil {
				continue
			}
			if err == nil && stem != current {
				if !finish() {
					return
				}
				current = stem
				g = group{key: keyOfStem(stem)}
				err = ctx.Err()
			}
			if err == nil && g.key == "" {
				var r revision
				r, err = s.readRevision(ctx, e.Key)
				g.key = r.Key
			}
			if err == nil {
				g.add(e, v)
			} else if !errors.Is(err, replication.ErrNotFound) { // trimmed in the meantime
				yield(group{}, err)
				return
			}
		}
		finish()
	}
}

// readLocal returns this node's record of key, which is zero if there is none. It falls back to a majority if the
// record is unreadable.
func (s *Recorder) readLocal(ctx context.Context, key string) (replication.Record, error) {
	record, err := s.replica.Store.Get(key)
	if errors.Is(err, replication.ErrDamaged) {
		var receipt replication.Receipt
		if record, receipt, err = s.Get(ctx, key, replication.LevelQuorum); errors.Is(err, replication.ErrNotFound) {
			return replication.Record{Version: receipt.Version, Deleted: true}, nil
		}
	}
	if errors.Is(err, replication.ErrNotFound) {
		return replication.Record{}, nil
	}
	return record, err
}

// readRevision returns the revision in the record with the given name. The error is replication.ErrNotFound if it has
// been trimmed.
func (s *Recorder) readRevision(ctx context.Context, name string) (revision, error) {
	record, err := s.readLocal(ctx, name)
	if err != nil {
		return revision{}, err
	}
	if !isLive(record.Meta()) {
		return revision{}, replication.ErrNotFound
	}
	return decodeRevision(record)
}

// readCurrent is readLocal, but returns an expired value as the tombstone that will replace it.
func (s *Recorder) readCurrent(ctx context.Context, key string) (replication.Record, error) {
	record, err := s.readLocal(ctx, key)
	if s.replica.IsExpired(record.Ends) {
		record = replication.Record{Key: key, Version: record.Version, Deleted: true}
		record.Version.Timestamp = record.Version.Next()
	}
	return record, err
}

// readKey waits for the writes that the members have, and returns the revisions and the current record of key.
func (s *Recorder) readKey(ctx context.Context, key string) (g group, current replication.Record, err error) {
	if err = s.cfg.Coordinator.CatchUp(ctx); err == nil {
		g, err = s.groupOf(key)
	}
	if err == nil {
		current, err = s.readCurrent(ctx, key)
	}
	return g, current, err
}
