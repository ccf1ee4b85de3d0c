package atomicdb

import (
	"context"

	"github.com/protocol7/snakes/replication"
)

// sweep deletes the records that have become unreachable, in batches. It ends early after another flush,
// whose sweep covers them.
type sweep struct {
	databases *Databases
	number    int
	floor     int64
	// prefixes are those that are still to be listed, the first of them from after.
	prefixes []string
	after    string
	// markers are the garbage markers of the prefixes. Without any, the sweep deletes flushed records.
	markers []string
}

// sweepFlushed returns the sweep of the records below the floor, or nil if there are none.
func (d *Databases) sweepFlushed(ctx context.Context, number int) (*sweep, error) {
	h, err := d.settle(ctx, number)
	if err != nil || h.Swept == h.Floor {
		return nil, err
	}
	return &sweep{databases: d, number: number, floor: h.Floor, prefixes: Prefixes(number)}, nil
}

// sweepTrees returns the sweep of the trees with the given garbage markers, or nil if none of them exists.
func (d *Databases) sweepTrees(ctx context.Context, number int, markers []string) (*sweep, error) {
	if len(markers) == 0 {
		return nil, nil
	}
	var s *sweep
	// The listings find only the pages that have been written back.
	err := d.do(ctx, number, &Transaction{ReadOnly: true, settles: true, Run: func(tx *Tx) error {
		s = &sweep{databases: d, number: number, floor: tx.round.next.Floor}
		for _, key := range markers {
			if marker := tx.Get(key); marker.Exists {
				s.markers = append(s.markers, key)
				s.prefixes = append(s.prefixes, string(marker.Bytes))
			}
		}
		return nil
	}})
	if err != nil || len(s.markers) == 0 {
		return nil, err
	}
	return s, nil
}

// step deletes one batch. After an error it can be called again.
func (s *sweep) step(ctx context.Context) (isDone bool, _ error) {
	rest := *s
	keys, err := rest.list(ctx)
	if err != nil {
		return false, err
	}
	err = s.databases.administer(ctx, s.number, func(tx *Tx) error {
		h := tx.round.next
		isDone = h.Floor != s.floor || s.markers == nil && h.Swept == h.Floor
		if isDone {
			return nil
		}
		for _, key := range keys {
			if s.markers != nil || tx.load(key).isHidden {
				tx.overwrite(key, Value{})
			}
		}
		isDone = len(rest.prefixes) == 0
		if isDone {
			s.finish(tx)
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	*s = rest
	return isDone, nil
}

func (s *sweep) finish(tx *Tx) {
	if s.markers == nil {
		tx.control().Swept = s.floor
	}
	for _, key := range s.markers {
		tx.Put(key, Value{})
	}
}

// list returns the keys of the next batch, and advances past them.
func (s *sweep) list(ctx context.Context) (keys []string, _ error) {
	size := int64(0)
	for listed := 0; len(s.prefixes) > 0 && listed < sweepBatch; {
		span := replication.Span{Prefix: s.prefixes[0], After: s.after, Limit: sweepBatch - listed}
		page, err := s.databases.cfg.Coordinator.ListStored(ctx, span, replication.LevelQuorum)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Keys {
			if s.markers != nil || !e.Version.IsWriteBack() || e.Version.Wall <= s.floor {
				keys = append(keys, e.Key)
				size += e.Size
			}
			if size > largeRound {
				s.after = e.Key
				return keys, nil
			}
		}
		listed += max(1, len(page.Keys))
		s.after = page.Next
		if page.Next == "" {
			s.prefixes = s.prefixes[1:]
		}
	}
	return keys, nil
}

// awaitSweep deletes the records of all earlier flushes.
func (d *Databases) awaitSweep(ctx context.Context, number int) error {
	for s := (*sweep)(nil); ctx.Err() == nil; {
		step, err := replication.NextStep(ctx)
		if err == nil && s == nil {
			s, err = d.sweepFlushed(step, number)
		}
		if err != nil || s == nil {
			return err
		}
		isDone, err := s.step(step)
		if err != nil {
			return err
		}
		if isDone {
			s = nil
		}
	}
	return ctx.Err()
}
