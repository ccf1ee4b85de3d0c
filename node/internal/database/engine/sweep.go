package engine

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// Clients can drop trees in every round, so their sweep must remove more pages per turn than a round can write.
// Its steps therefore go to the front of the queue, and grow with the number of trees.
const (
	// sweptInParallel is the number of trees that are listed concurrently. A step has up to sweepBatch pages of each.
	sweptInParallel = 16
	// maxSweptTrees limits the trees of one sweep.
	maxSweptTrees = 4000
)

// maxPreserveTime is how long one step reads files for a backup. Other maintenance waits meanwhile.
const maxPreserveTime = 500 * time.Millisecond

// sweep deletes the records that have become unreachable, in batches. It ends early after another flush,
// whose sweep covers them.
type sweep struct {
	engine *Engine
	number int
	floor  int64
	// remaining has the ranges of keys that are still to be listed.
	remaining []replication.Span
	// markers are the garbage markers of the trees. Without any, the sweep deletes flushed records.
	markers []string
}

// sweepFlushed returns the sweep of the records below the floor, or nil if there are none.
func (e *Engine) sweepFlushed(ctx context.Context, number int) (*sweep, error) {
	h, err := e.Settle(ctx, number)
	if err != nil || h.Swept == h.Floor {
		return nil, err
	}
	s := &sweep{engine: e, number: number, floor: h.Floor}
	for _, prefix := range head.Prefixes(number) {
		s.add(prefix)
	}
	return s, nil
}

func (s *sweep) add(prefix string) {
	s.remaining = append(s.remaining, replication.Span{Prefix: prefix, Limit: sweepBatch})
}

// sweepTrees returns the sweep of the trees with the given garbage markers, or nil if none of them exists.
func (e *Engine) sweepTrees(ctx context.Context, number int, markers []string) (*sweep, error) {
	if len(markers) == 0 {
		return nil, nil
	}
	var s *sweep
	// The listings find only the pages that have been written back.
	err := e.do(ctx, number, &Transaction{ReadOnly: true, isUrgent: true, settles: true, Run: func(tx *Tx) error {
		s = &sweep{engine: e, number: number, floor: tx.head.Floor}
		for _, key := range markers {
			marker := tx.GetToReplace(key)
			if marker.Exists {
				s.markers = append(s.markers, key)
			}
			if len(marker.Bytes) > 0 { // the pages of a corrupt marker are left to admin.Recovery.Check
				s.add(string(marker.Bytes))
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
	list := rest.listTrees
	if s.markers == nil {
		list = rest.listFlushed
	}
	keys, err := list(ctx)
	if err != nil {
		return false, err
	}
	// A running backup needs the old values. All clients of the database would wait while a commit reads them.
	if !s.engine.cfg.Replica.Preserve(keys, maxPreserveTime) {
		return false, nil
	}
	t := &Transaction{isInternal: true, isUrgent: s.markers != nil, hasWaited: true}
	t.Run = func(tx *Tx) error {
		h := tx.head
		isDone = h.Floor != s.floor || s.markers == nil && h.Swept == h.Floor
		if isDone {
			return nil
		}
		for _, key := range keys {
			if s.markers != nil || tx.load(key).isHidden {
				tx.overwrite(key, Value{})
			}
		}
		isDone = len(rest.remaining) == 0
		if isDone {
			s.finish(tx)
		}
		return nil
	}
	if err := s.engine.do(ctx, s.number, t); err != nil {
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

// listTrees returns the pages of the next batch, and advances past them.
func (s *sweep) listTrees(ctx context.Context) (keys []string, _ error) {
	for len(s.remaining) > 0 && len(keys) < sweptInParallel*sweepBatch/2 {
		spans := s.remaining[:min(len(s.remaining), sweptInParallel)]
		pages := make([]replication.Listing, len(spans))
		var listings errgroup.Group
		for i, span := range spans {
			listings.Go(func() (err error) {
				pages[i], err = s.engine.cfg.Coordinator.ListStored(ctx, span, replication.LevelQuorum)
				return err
			})
		}
		if err := listings.Wait(); err != nil {
			return nil, err
		}
		var unfinished []replication.Span
		for i, span := range spans {
			for _, e := range pages[i].Keys {
				keys = append(keys, e.Key)
			}
			if span.After = pages[i].Next; span.After != "" {
				unfinished = append(unfinished, span)
			}
		}
		s.remaining = slices.Concat(unfinished, s.remaining[len(spans):])
		if len(unfinished) > 0 { // a large tree takes several steps, so that clients get their turns
			break
		}
	}
	return keys, nil
}

// listFlushed returns the flushed records of the next batch, and advances past them.
func (s *sweep) listFlushed(ctx context.Context) (keys []string, _ error) {
	s.remaining = slices.Clone(s.remaining)
	size := int64(0)
	for listed := 0; len(s.remaining) > 0 && listed < sweepBatch; {
		span := &s.remaining[0]
		span.Limit = sweepBatch - listed
		page, err := s.engine.cfg.Coordinator.ListStored(ctx, *span, replication.LevelQuorum)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Keys {
			if !e.Version.IsWriteBack() || e.Version.Wall <= s.floor {
				keys = append(keys, e.Key)
				size += e.Size
			}
			if size > largeRound { // the step fetches the records that this node lacks
				span.After = e.Key
				return keys, nil
			}
		}
		listed += max(1, len(page.Keys))
		span.After = page.Next
		if page.Next == "" {
			s.remaining = s.remaining[1:]
		}
	}
	return keys, nil
}

// AwaitSweep deletes the records of all earlier flushes.
func (e *Engine) AwaitSweep(ctx context.Context, number int) error {
	for s := (*sweep)(nil); ctx.Err() == nil; {
		step, err := replication.NextStep(ctx)
		if err == nil && s == nil {
			s, err = e.sweepFlushed(step, number)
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
