package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
)

const (
	// scanKeys is how many keys a watch that scans by itself reads for one batch.
	scanKeys = 250
	// markerTimeout is how long a watch waits until its node has seen what was delivered elsewhere. A
	// write that was lost on its way is here after a second or two, if any live node has it.
	markerTimeout = 5 * time.Second
	// markerPoll is how often it checks that.
	markerPoll = 50 * time.Millisecond
)

// Scope is the keys of a Watch: those that begin with Prefix, or Prefix alone if it is Exact.
type Scope struct {
	Prefix string
	Exact  bool
}

func (s Scope) contains(key string) bool {
	return strings.HasPrefix(key, s.Prefix) && !(s.Exact && len(key) > len(s.Prefix))
}

// Batch is what a Watch delivers at once.
type Batch struct {
	// Reset, unless empty, says why what was delivered before does not count any more: the current
	// state follows, from nothing. There are no Changes then.
	Reset string
	// Changes are records of keys, ascending by key, tombstones included. They must not be changed.
	Changes []kv.Held
	// Step, if not nil, is shared by all watches that had delivered the same writes, whatever their
	// scope. Changes are a part of its Changes, from First on.
	Step  *Step
	First int
	// Complete: with this batch, the watch has delivered all that the node had seen when the watch
	// began from a marker, or after a Reset. It comes once for each. There may be no Changes then.
	Complete bool
}

// Marker stands for what was delivered to a client, possibly by another node.
type Marker interface {
	// Told returns what was delivered. It is nil if that cannot be derived from known, which is what
	// this node has seen: then the node may be behind. Neither set is changed.
	Told(known *seen.Set) *seen.Set
}

// Watch delivers the changes on this node: it is a pull by a client that keeps no records. What was
// delivered is a seen set, with the rule of all pulls: for each of its dots the client got that
// record or a newer one of the same key. So the set is valid on any node, and nothing is buffered
// for a client. Of a key that changes faster than the client reads, it gets only later states. An
// expired value is not delivered; its tombstone follows.
//
//	from a marker ──▶ waiting ──────────────────────────────▶ steps ◀── from now on
//	                     │                                    │   ▲
//	  the node lacks what│              too many changes, or  │   │
//	  the marker stands  │              not all are known     ▼   │
//	  for                └──▶ reset ──────────────────────▶ scan of all keys
//	                            ▲                             │
//	                            └── a tombstone was collected ┘ that was not delivered
//
// Not safe for concurrent use.
type Watch struct {
	replica *Replica
	scope   Scope
	// delivered is what was delivered, and what is out of scope; nil as long as marker is not. It is
	// replaced, never changed.
	delivered *seen.Set
	// marker stands for what was delivered elsewhere, nil once this node has seen all of it. At
	// deadline the watch gives up waiting for that.
	marker   Marker
	deadline time.Time
	// backlog is what the node had seen when the watch began from a marker, or was reset; nil once all
	// of it is delivered, see Batch.Complete.
	backlog *seen.Set
	latest  uint64        // Step.latest of the step that was delivered last
	delay   time.Duration // after a step is built, until this watch delivers it
	scan    *scan         // nil unless the watch goes through all keys
}

// scan is the position of a watch that goes through all keys. It has no list of the remaining keys,
// which would take much memory while a client is slow.
type scan struct {
	seen    *seen.Set // by this node before the first key was read; nil until then
	isReset bool      // the client gets the current state, from nothing
	after   string    // the last key that was read
}

// Watch returns a watch of the keys in scope. It continues after what the marker stands for. A nil
// marker means all that was seen here, so that only later changes are delivered. If the marker
// stands for nothing, the watch begins with a reset. Call Close when the watch is not needed any
// more.
//
// Errors: one that wraps ErrNotReady if this node is not synced; ErrBehind if it was away and may
// have values that were deleted meanwhile; ErrBadSpan if no key can begin with the scope's prefix.
func (r *Replica) Watch(scope Scope, marker Marker) (*Watch, error) {
	if err := (kv.Span{Prefix: scope.Prefix, Limit: 1}).Valid(); err != nil {
		return nil, fmt.Errorf("watch: %w", err)
	}
	if kv.OwnKey(scope.Prefix) {
		return nil, fmt.Errorf("watch: %w: internal keys cannot be watched", kv.ErrBadSpan)
	}
	if err := r.CheckSynced(); err != nil {
		return nil, fmt.Errorf("watch: %w", err)
	}
	if r.SyncState.Phase() != Current {
		return nil, fmt.Errorf("watch: %w", kv.ErrBehind)
	}
	w := &Watch{replica: r, scope: scope, marker: marker, deadline: time.Now().Add(markerTimeout)}
	w.delay, w.latest = r.watchHub.addWatch()
	if known := r.Seen(); marker == nil {
		w.delivered = known
	} else {
		w.backlog = known
	}
	return w, nil
}

// Close ends the watch. It must not be used any more.
func (w *Watch) Close() { w.replica.watchHub.removeWatch() }

// Told returns what was delivered with the batches that Next has returned, nil as long as that is
// not known. It is valid on any node, and must not be changed.
func (w *Watch) Told() *seen.Set { return w.delivered }

// Next waits for the next batch and returns it. After an error of ctx it can be called again and
// has lost nothing. Other errors wrap ErrNotReady if this node is not synced any more, or
// ErrDamaged if it does not know all its keys; another node can continue.
func (w *Watch) Next(ctx context.Context) (Batch, error) {
	for {
		if err := ctx.Err(); err != nil {
			return Batch{}, err
		}
		if err := w.replica.CheckSynced(); err != nil {
			return Batch{}, fmt.Errorf("watch: %w", err)
		}
		next := w.deliverStep
		switch {
		case w.marker != nil:
			next = w.awaitMarker
		case w.scan != nil:
			next = w.deliverScan
		}
		if b, err := next(ctx); err != nil || b.Reset != "" || len(b.Changes) > 0 || b.Complete {
			return b, err
		}
	}
}

// awaitMarker waits until this node has seen all that the marker stands for. Before that, the node
// may have an older record of a key than the client got, with a dot that the marker lacks.
func (w *Watch) awaitMarker(ctx context.Context) (Batch, error) {
	for tried := (*seen.Set)(nil); ; {
		if known := w.replica.Seen(); known != tried {
			delivered, err := w.readMarker(ctx, known)
			switch {
			case err != nil:
				return Batch{}, err
			case delivered == nil:
			case len(delivered.Origins()) == 0:
				return w.reset("from the beginning"), nil
			case delivered.Missing(known) == 0:
				w.delivered = delivered
				w.marker = nil
				return Batch{Complete: w.isBacklogDelivered()}, nil
			}
			tried = known
		}
		left := time.Until(w.deadline)
		if left <= 0 {
			return w.reset("the marker is too old, or has writes that this node does not know"), nil
		}
		if err := wait.Sleep(ctx, min(left, markerPoll)); err != nil {
			return Batch{}, err
		}
	}
}

// readMarker returns Marker.Told, which may take some milliseconds.
func (w *Watch) readMarker(ctx context.Context, known *seen.Set) (*seen.Set, error) {
	if err := w.replica.watchHub.beginScan(ctx); err != nil {
		return nil, err
	}
	defer w.replica.watchHub.endScan()
	return w.marker.Told(known), nil
}

// reset makes the watch begin from nothing, for the given reason.
func (w *Watch) reset(reason string) Batch {
	w.delivered, w.marker, w.backlog, w.scan = new(seen.Set), nil, w.replica.Seen(), &scan{isReset: true}
	return Batch{Reset: reason}
}

// isBacklogDelivered reports, once, that all of the backlog is delivered. One step may not be
// enough for that, since it may be older than the watch.
func (w *Watch) isBacklogDelivered() bool {
	if w.backlog == nil || w.backlog.Missing(w.delivered) > 0 {
		return false
	}
	w.backlog = nil
	return true
}

// deliverStep returns the next step.
func (w *Watch) deliverStep(ctx context.Context) (Batch, error) {
	s, err := w.replica.watchHub.nextStep(ctx, w.delivered, w.latest)
	if err == nil {
		err = wait.Sleep(ctx, time.Until(s.builtAt.Add(w.delay)))
	}
	switch {
	case err != nil:
		return Batch{}, err
	case s.isTooLarge:
		w.scan = new(scan)
		return Batch{}, nil
	case w.replica.IsExpired(s.expiresAt): // checked after the wait, in which a value may have expired
		w.replica.watchHub.removeStep(s)
		return Batch{}, nil
	}
	first, end := s.findScope(w.scope)
	b := Batch{Changes: s.Changes[first:end], Step: s, First: first}
	if delivered := w.delivered; delivered.Hash() != s.Before.Hash() { // the watch joins others
		b = Batch{Changes: slices.DeleteFunc(slices.Clone(b.Changes), func(c kv.Held) bool { return delivered.Has(c.Version.Dot) })}
	}
	w.delivered = s.Told
	w.latest = s.latest
	b.Complete = w.isBacklogDelivered()
	return b, nil
}

// deliverScan returns the changes among the next keys. The number of watches that scan at a time is
// limited, so that they leave the processors to other requests between two batches.
func (w *Watch) deliverScan(ctx context.Context) (Batch, error) {
	if err := w.replica.watchHub.beginScan(ctx); err != nil {
		return Batch{}, err
	}
	defer w.replica.watchHub.endScan()
	if w.scan.seen == nil {
		w.scan.seen = w.replica.Seen()
	}
	changes, isLast, err := w.scanPage()
	if err != nil {
		return Batch{}, fmt.Errorf("watch: %w", err)
	}
	b := Batch{Changes: changes}
	if isLast {
		// After the last key, so that a tombstone counts that was dropped during the scan.
		if !w.scan.isReset && w.replica.hasLostTombstones(w.delivered, w.scan.seen) {
			return w.reset("the marker is too old: deletes since then were forgotten"), nil
		}
		if w.delivered.Missing(w.scan.seen) > 0 {
			w.scan.seen = uniteSets(w.delivered, w.scan.seen)
		}
		w.delivered, w.latest, w.scan = w.scan.seen, w.replica.watchHub.latestStep(), nil
		b.Complete = w.isBacklogDelivered()
	}
	return b, nil
}

// Record returns the current record of a key that was delivered, which may be newer. The value must
// not be changed. ErrNotFound: the key has no value, and a change that says so follows if it had
// one. ErrDamaged as for Store.Get.
func (w *Watch) Record(key string) (kv.Record, error) {
	r, err := w.replica.Fetch(key)
	if err == nil && w.replica.IsExpired(r.Ends) {
		return kv.Record{}, kv.ErrNotFound
	}
	return r, err
}

// scanPage returns the changes among the next keys, and whether these were the last ones.
func (w *Watch) scanPage() (changes []kv.Held, isLast bool, err error) {
	span := kv.Span{Prefix: w.scope.Prefix, After: w.scan.after, Limit: scanKeys}
	if w.scope.Exact {
		span.Limit = 1 // the first key with a prefix is the prefix itself, if that is a key
	}
	page, err := w.replica.Store.Range(span)
	if err != nil {
		return nil, false, err
	}
	for _, e := range page.Entries {
		if w.scope.contains(e.Key) && !w.delivered.Has(e.Version.Dot) && !(w.scan.isReset && e.Deleted) && !w.replica.IsExpired(e.Ends) {
			changes = append(changes, kv.Held{Key: e.Key, Version: e.Version, Deleted: e.Deleted})
		}
	}
	if isLast = !page.More || w.scope.Exact; !isLast {
		w.scan.after = page.Entries[len(page.Entries)-1].Key
	}
	return changes, isLast, nil
}

// hasLostTombstones reports whether a tombstone may have been collected that a client which got the
// delivered writes did not get. Only the writes count that this node had seen before it read its
// keys.
func (r *Replica) hasLostTombstones(delivered, local *seen.Set) bool {
	collected := r.Memory.Collected()
	undelivered := collected.Missing(delivered)
	return undelivered > 0 && collected.Missing(uniteSets(delivered, local)) < undelivered
}

// uniteSets returns a new set with all dots of a and b.
func uniteSets(a, b *seen.Set) *seen.Set {
	both := a.Clone()
	both.Union(b)
	return both
}
