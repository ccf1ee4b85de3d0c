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
	// scanKeys is the number of keys that a scanning watch reads per batch.
	scanKeys = 250
	// markerTimeout is how long a resumed watch waits for this node to see the writes in its
	// marker. A write that was lost in transit is pulled within a second or two, if any live node
	// has it.
	markerTimeout = 5 * time.Second
	// markerPoll is how often the watch checks for those writes.
	markerPoll = 50 * time.Millisecond
)

// Scope selects the keys of a Watch: those that start with Prefix, or only Prefix itself if Exact
// is true.
type Scope struct {
	Prefix string
	Exact  bool
}

func (s Scope) contains(key string) bool {
	return strings.HasPrefix(key, s.Prefix) && !(s.Exact && len(key) > len(s.Prefix))
}

// Batch is one delivery of a Watch.
type Batch struct {
	// Reset, if not empty, is the reason why the client must discard its state. The following
	// batches deliver the full current state. A batch with a Reset has no Changes.
	Reset string
	// Changes are the changed records in ascending key order, including tombstones. They must not
	// be modified.
	Changes []kv.KeyVersion
	// Step, if not nil, is shared by all watches that had delivered the same writes, whatever their
	// scope. Changes is then the part of Step.Changes that starts at index First.
	Step  *Step
	First int
	// Complete is true if this batch finishes the backlog, which consists of the writes that the
	// node had seen when the watch resumed from a marker or was reset. It is set once per backlog,
	// possibly on a batch without Changes.
	Complete bool
}

// Marker is a watch marker. It represents the writes that were delivered to a client, possibly by
// another node.
type Marker interface {
	// Delivered returns the delivered writes, reconstructed with the help of known, which is this node's
	// seen set. It returns nil if that is not possible, for example because this node is behind.
	// Neither set may be modified.
	Delivered(known *seen.Set) *seen.Set
}

// Watch delivers the changes on this node to a client. It works like a pull by a node that stores
// no records. Its position is a seen set with the usual invariant: for each dot, the client has
// received that record or a newer one of the same key. The position is therefore valid on any node,
// and nothing is buffered per client. If a key changes faster than the client reads, intermediate
// states are skipped. An expired value is not delivered, but its tombstone is.
//
//	with a marker ──▶ waiting ──────────────────────────────▶ steps ◀── without a marker
//	                     │                                    │   ▲
//	  the node lacks     │              too many changes, or  │   │
//	  writes in the      │              some are unknown      ▼   │
//	  marker             └──▶ reset ──────────────────────▶ scan of all keys
//	                            ▲                             │
//	                            └── an undelivered tombstone ─┘
//	                                was collected
//
// A Watch is not safe for concurrent use.
type Watch struct {
	replica  *Replica
	hub      *watchHub
	scope    Scope
	openedAt time.Time
	wake     wait.Signal // signalled once when the watch stops being idle
	// delivered is the set of writes that were delivered or are out of scope. It is nil while
	// marker is set. It is replaced, never modified.
	delivered *seen.Set
	// marker is the position to resume from, and becomes nil once this node has seen all its
	// writes. If that has not happened within markerTimeout, the watch is reset.
	marker Marker
	// backlog is the node's seen set at the time the watch resumed or was reset. It becomes nil
	// once all of it is delivered; see Batch.Complete.
	backlog *seen.Set
	latest  uint64    // Step.latest of the step that was delivered last
	final   *seen.Set // the writes to deliver before the watch ends, or nil; see mustEnd
	scan    *scan     // nil unless the watch is scanning all keys
}

// scan is the position of a watch that scans all keys. It holds no list of the remaining keys,
// which would use a lot of memory for a slow client.
type scan struct {
	seen    *seen.Set // this node's seen set before the first key was read; nil until then
	isReset bool      // whether the scan delivers the full state after a reset
	after   string    // the last key that was read
}

// Watch starts a watch of the keys in scope, which resumes after marker. With a nil marker, it
// delivers only future changes. With an empty marker, it starts with a reset. The caller must call
// Close.
//
// The error wraps ErrNotReady if this node is not synced, ErrBehind if it was absent and may have
// values that were deleted in the meantime, and ErrBadSpan if the scope's prefix is invalid or
// selects internal keys.
func (r *Replica) Watch(scope Scope, marker Marker) (*Watch, error) {
	if err := (kv.Span{Prefix: scope.Prefix, Limit: 1}).Valid(); err != nil {
		return nil, fmt.Errorf("watch: %w", err)
	}
	if kv.IsInternalKey(scope.Prefix) {
		return nil, fmt.Errorf("watch: %w: internal keys cannot be watched", kv.ErrBadSpan)
	}
	if err := r.CheckSynced(); err != nil {
		return nil, fmt.Errorf("watch: %w", err)
	}
	if r.SyncState.Phase() != Current {
		return nil, fmt.Errorf("watch: %w", kv.ErrBehind)
	}
	w := &Watch{replica: r, scope: scope, marker: marker, openedAt: time.Now(), wake: make(wait.Signal, 1)}
	r.watchHub.addWatch(w)
	if known := r.Seen(); marker == nil {
		w.delivered = known
	} else {
		w.backlog = known
	}
	return w, nil
}

// Close releases the watch, which must not be used afterwards.
func (w *Watch) Close() { w.hub.removeWatch(w) }

// Delivered returns the position after the batches that Next has returned, or nil while the watch waits
// for the writes in its marker. The set is valid on any node and must not be modified.
func (w *Watch) Delivered() *seen.Set { return w.delivered }

// Next waits for the next batch and returns it. After an error of ctx, it can be called again
// without losing changes. Other errors wrap ErrNotReady if this node is no longer synced, ErrBehind if
// it is partitioned from the majority, or ErrDamaged if it does not know all its keys.
// The client can then resume on another node.
func (w *Watch) Next(ctx context.Context) (Batch, error) {
	for {
		if err := ctx.Err(); err != nil {
			return Batch{}, err
		}
		if err := w.replica.CheckSynced(); err != nil {
			return Batch{}, fmt.Errorf("watch: %w", err)
		}
		if w.mustEnd() {
			return Batch{}, fmt.Errorf("watch: no majority is reachable: %w", kv.ErrBehind)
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

// awaitMarker waits until this node has seen all writes in the marker. Before that, the node could
// deliver an older record of a key than the client already has, if the marker lacks that record's
// dot.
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
		left := markerTimeout - time.Since(w.openedAt)
		if left <= 0 {
			return w.reset("the marker is too old, or has writes that this node does not know"), nil
		}
		if err := wait.Sleep(ctx, min(left, markerPoll)); err != nil {
			return Batch{}, err
		}
	}
}

// readMarker calls Marker.Delivered. That can take milliseconds, so it counts as a scan.
func (w *Watch) readMarker(ctx context.Context, known *seen.Set) (*seen.Set, error) {
	if err := w.hub.beginScan(ctx); err != nil {
		return nil, err
	}
	defer w.hub.endScan()
	return w.marker.Delivered(known), nil
}

// reset restarts the watch from an empty state, and returns the batch that announces the reason.
func (w *Watch) reset(reason string) Batch {
	w.delivered = new(seen.Set)
	w.marker = nil
	w.backlog = w.replica.Seen()
	w.scan = &scan{isReset: true}
	return Batch{Reset: reason}
}

// isBacklogDelivered returns true once, when the whole backlog has been delivered. That can take
// more than one step, because a cached step may be older than the watch.
func (w *Watch) isBacklogDelivered() bool {
	if w.backlog == nil || w.backlog.Missing(w.delivered) > 0 {
		return false
	}
	w.backlog = nil
	return true
}

// deliverStep waits for the next step and returns its changes in scope. The batch is empty if there
// is no usable step yet.
func (w *Watch) deliverStep(ctx context.Context) (Batch, error) {
	s, err := w.hub.nextStep(ctx, w)
	if s == nil || err != nil {
		return Batch{}, err
	}
	first, end := s.findScope(w.scope)
	if first < end {
		err = wait.Sleep(ctx, time.Until(w.hub.takeTurn(s)))
	}
	switch {
	case err != nil:
		return Batch{}, err
	case s.isTooLarge:
		w.scan = new(scan)
		return Batch{}, nil
	case w.replica.IsExpired(s.expiresAt): // checked after the wait, in which a value may have expired
		w.hub.removeStep(s)
		return Batch{}, nil
	}
	b := Batch{Changes: s.Changes[first:end], Step: s, First: first}
	if w.delivered.Hash() != s.Before.Hash() {
		// The watch is joining others that are slightly behind it, so omit the changes that it has
		// already delivered.
		isDelivered := func(c kv.KeyVersion) bool { return w.delivered.Has(c.Version.Dot) }
		b = Batch{Changes: slices.DeleteFunc(slices.Clone(b.Changes), isDelivered)}
	}
	w.delivered = s.After
	w.latest = s.latest
	b.Complete = w.isBacklogDelivered()
	return b, nil
}

// deliverScan returns the changes among the next keys of a scan. The number of concurrent scans is
// limited, to leave CPU time for other requests.
func (w *Watch) deliverScan(ctx context.Context) (Batch, error) {
	if err := w.hub.beginScan(ctx); err != nil {
		return Batch{}, err
	}
	defer w.hub.endScan()
	if w.scan.seen == nil {
		w.scan.seen = w.replica.Seen()
	}
	changes, isLast, err := w.scanPage()
	if err != nil {
		return Batch{}, fmt.Errorf("watch: %w", err)
	}
	b := Batch{Changes: changes}
	if isLast {
		// Check after the last key, to detect tombstones that were dropped during the scan.
		if !w.scan.isReset && w.replica.hasLostTombstones(w.delivered, w.scan.seen) {
			return w.reset("the marker is too old: deletes since then were forgotten"), nil
		}
		if w.delivered.Missing(w.scan.seen) > 0 {
			w.scan.seen = uniteSets(w.delivered, w.scan.seen)
		}
		w.delivered = w.scan.seen
		w.latest = w.hub.latestStep()
		w.scan = nil
		b.Complete = w.isBacklogDelivered()
	}
	return b, nil
}

// Record returns the current record of a delivered key, which may be newer than the delivered
// change. The value must not be modified. ErrNotFound means that the key has no value. If it had
// one, a later change reports the deletion. ErrDamaged has the same meaning as for Store.Get.
func (w *Watch) Record(key string) (kv.Record, error) {
	r, err := w.replica.Fetch(key)
	if err == nil && w.replica.IsExpired(r.Ends) {
		return kv.Record{}, kv.ErrNotFound
	}
	return r, err
}

// scanPage returns the changes among the next scanKeys keys, and whether the scan has finished.
func (w *Watch) scanPage() (changes []kv.KeyVersion, isLast bool, err error) {
	span := kv.Span{Prefix: w.scope.Prefix, After: w.scan.after, Limit: scanKeys}
	if w.scope.Exact {
		span.Limit = 1 // the first key with a prefix is the prefix itself, if that is a key
	}
	page, err := w.replica.Store.Range(span)
	if err != nil {
		return nil, false, err
	}
	for _, e := range page.Entries {
		if !w.scope.contains(e.Key) || w.delivered.Has(e.Version.Dot) {
			continue
		}
		if w.scan.isReset && e.Deleted || w.replica.IsExpired(e.Ends) {
			continue
		}
		changes = append(changes, kv.KeyVersion{Key: e.Key, Version: e.Version, Deleted: e.Deleted})
	}
	isLast = !page.More || w.scope.Exact
	if !isLast {
		w.scan.after = page.Entries[len(page.Entries)-1].Key
	}
	return changes, isLast, nil
}

// hasLostTombstones reports whether a tombstone that is not in delivered may have been collected.
// Only the writes in local count, which is this node's seen set from before it read the keys.
func (r *Replica) hasLostTombstones(delivered, local *seen.Set) bool {
	collected := r.SyncHistory.Collected()
	undelivered := collected.Missing(delivered)
	return undelivered > 0 && collected.Missing(uniteSets(delivered, local)) < undelivered
}

// uniteSets returns a new set with all dots of a and b.
func uniteSets(a, b *seen.Set) *seen.Set {
	both := a.Clone()
	both.Union(b)
	return both
}
