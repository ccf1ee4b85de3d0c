package api

import (
	"cmp"
	"context"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/events"
	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// For returns the API as the holder of a grant may use it: its Coordinator, Store, Changes and Events
// reach only the keys in the scope. Every handler runs on such a view.
//
// The types in this file do not embed what they wrap. A method that is added to one of the interfaces
// therefore does not compile until it has a rule here.
func (a *API) For(grant token.Grant) *API {
	if access.IsUnrestricted(grant) {
		return a.unrestricted
	}
	return a.views.For(grant)
}

// newView returns a copy of the unrestricted API that applies a policy.
func (a *API) newView(policy *access.Policy) *API {
	view := *a
	view.policy = policy
	view.Coordinator = scopedCoordinator{policy, a.Coordinator}
	view.Store = scopedStore{policy, a.Store}
	view.Changes = scopedChanges{policy, a.Changes}
	view.Events = scopedEvents{policy, a.Events}
	return &view
}

// checkScope returns an error if a request names a key outside the scope. The view would reject the key as
// well, but only after the handler has read the request body.
func (a *API) checkScope(key string) error {
	if a.policy == nil || key == "" {
		return nil
	}
	return a.policy.CheckRead(key)
}

// Short names for the signatures below.
type (
	level   = replication.Level
	receipt = replication.Receipt
	holds   = func(current replication.Meta) bool
)

// scopedCoordinator is a coordinator that applies a policy.
type scopedCoordinator struct {
	policy *access.Policy
	all    coordinator
}

// put runs a write that stores value under key, if the policy admits it.
func (c scopedCoordinator) put(key string, value []byte, write func() (receipt, error)) (receipt, error) {
	reservation, err := c.policy.Admit(key, len(value))
	if err != nil {
		return receipt{}, err
	}
	defer reservation.Release()
	return write()
}

// Put applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Put(ctx context.Context, key string, value []byte, contentType string, l level) (receipt, error) {
	return c.put(key, value, func() (receipt, error) { return c.all.Put(ctx, key, value, contentType, l) })
}

// PutIf applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) PutIf(ctx context.Context, key string, value []byte, contentType string, l level, h holds) (receipt, error) {
	return c.put(key, value, func() (receipt, error) { return c.all.PutIf(ctx, key, value, contentType, l, h) })
}

// PutFor applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) PutFor(ctx context.Context, ttl time.Duration, key string, value []byte, contentType string, l level, h holds) (receipt, error) {
	return c.put(key, value, func() (receipt, error) { return c.all.PutFor(ctx, ttl, key, value, contentType, l, h) })
}

// Update applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Update(ctx context.Context, key string, l level, change access.Change) (receipt, error) {
	return c.policy.Update(key, change, func(checked access.Change) (receipt, error) { return c.all.Update(ctx, key, l, checked) })
}

// UpdateAlone applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) UpdateAlone(ctx context.Context, key string, l level, change access.Change) (receipt, error) {
	return c.policy.Update(key, change, func(checked access.Change) (receipt, error) { return c.all.UpdateAlone(ctx, key, l, checked) })
}

// Delete applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Delete(ctx context.Context, key string, l level) (receipt, error) {
	if err := c.policy.CheckWrite(key); err != nil {
		return receipt{}, err
	}
	return c.all.Delete(ctx, key, l)
}

// DeleteIf applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) DeleteIf(ctx context.Context, key string, l level, h holds) (receipt, error) {
	if err := c.policy.CheckWrite(key); err != nil {
		return receipt{}, err
	}
	return c.all.DeleteIf(ctx, key, l, h)
}

// DeletePrefix applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) DeletePrefix(ctx context.Context, d replication.PrefixDeletion) (done replication.PrefixDeleted, r receipt, err error) {
	if d.Prefix, err = c.policy.NarrowWrite(d.Prefix); err != nil {
		return done, r, err
	}
	return c.all.DeletePrefix(ctx, d)
}

// Get applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Get(ctx context.Context, key string, l level) (replication.Record, receipt, error) {
	if err := c.policy.CheckRead(key); err != nil {
		return replication.Record{}, receipt{}, err
	}
	return c.all.Get(ctx, key, l)
}

// GetHere applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) GetHere(ctx context.Context, key string, l level) (replication.Record, receipt, error) {
	if err := c.policy.CheckRead(key); err != nil {
		return replication.Record{}, receipt{}, err
	}
	return c.all.GetHere(ctx, key, l)
}

// Inspect applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Inspect(ctx context.Context, key string) (replication.Inspection, error) {
	if err := c.policy.CheckRead(key); err != nil {
		return replication.Inspection{}, err
	}
	return c.all.Inspect(ctx, key)
}

// Await is called without a key before a list.
func (c scopedCoordinator) Await(ctx context.Context, key string, l level, writes []version.Version) error {
	if err := c.policy.CheckRead(cmp.Or(key, c.policy.Grant.Prefix)); err != nil {
		return err
	}
	return c.all.Await(ctx, key, l, writes)
}

// List applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) List(ctx context.Context, span replication.Span, l level) (found replication.Listing, r receipt, err error) {
	if span.Prefix, err = c.policy.Narrow(span.Prefix); err != nil {
		return found, r, err
	}
	return c.all.List(ctx, span, l)
}

// ListHere applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) ListHere(ctx context.Context, span replication.Span, l level) (found replication.Listing, r receipt, err error) {
	if span.Prefix, err = c.policy.Narrow(span.Prefix); err != nil {
		return found, r, err
	}
	return c.all.ListHere(ctx, span, l)
}

// ListFolders returns a single folder for a level above the scope. With the scope config/web/, the top
// level has only the folder config/, even if the scope has no keys yet.
func (c scopedCoordinator) ListFolders(ctx context.Context, span replication.Span, delimiter string, l level, here bool) (found replication.Listing, r receipt, err error) {
	requested := span.Prefix
	if span.Prefix, err = c.policy.Narrow(requested); err != nil {
		return found, r, err
	}
	between := span.Prefix[len(requested):]
	isInFolder := false
	for d := range strings.SplitSeq(delimiter, ",") {
		if at := strings.Index(between, d); at >= 0 && d != "" {
			between = between[:at+len(d)]
			isInFolder = true
		}
	}
	if !isInFolder {
		return c.all.ListFolders(ctx, span, delimiter, l, here)
	}
	if folder := requested + between; folder > span.After {
		found.Folders = []string{folder}
	}
	return found, r, nil
}

// ConflictsWithin applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) ConflictsWithin(ctx context.Context, prefix, after string, limit int, l level) (page replication.Conflicts, r receipt, err error) {
	if prefix, err = c.policy.Narrow(prefix); err != nil {
		return page, r, err
	}
	return c.all.ConflictsWithin(ctx, prefix, after, limit, l)
}

// Losers applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Losers(ctx context.Context, key string, l level) ([]version.Version, receipt, error) {
	if err := c.policy.CheckRead(key); err != nil {
		return nil, receipt{}, err
	}
	return c.all.Losers(ctx, key, l)
}

// Loser applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Loser(ctx context.Context, key string, v version.Version) (replication.Loser, error) {
	if err := c.policy.CheckRead(key); err != nil {
		return replication.Loser{}, err
	}
	return c.all.Loser(ctx, key, v)
}

// LargestLoser applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) LargestLoser(key string) int64 {
	if c.policy.CheckRead(key) != nil {
		return 0
	}
	return c.all.LargestLoser(key)
}

// Settle applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Settle(ctx context.Context, key string, losers []version.Version) error {
	if err := c.policy.CheckWrite(key); err != nil {
		return err
	}
	return c.all.Settle(ctx, key, losers)
}

// Backups need the admin role, which is never restricted.

// Backup applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Backup(context.Context) (*replication.Backup, receipt, error) {
	return nil, receipt{}, c.policy.Forbidden()
}

// Restore applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Restore(context.Context, replication.RestoreOptions) (*replication.Restore, error) {
	return nil, c.policy.Forbidden()
}

// The remaining methods reveal no keys.

// EndsAfter applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) EndsAfter(ttl time.Duration) (int64, error) { return c.all.EndsAfter(ttl) }

// LoserStats applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) LoserStats() replication.LoserStats { return c.all.LoserStats() }

// Writer applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Writer(v version.Version) string { return c.all.Writer(v) }

// Writable applies the access rules of the token to the method of the same name.
func (c scopedCoordinator) Writable() error { return c.all.Writable() }

// scopedStore is a localStore that applies a policy.
type scopedStore struct {
	policy *access.Policy
	all    localStore
}

// Lookup applies the access rules of the token to the method of the same name.
func (s scopedStore) Lookup(key string) (replication.Meta, error) {
	if err := s.policy.CheckRead(key); err != nil {
		return replication.Meta{}, err
	}
	return s.all.Lookup(key)
}

// Get applies the access rules of the token to the method of the same name.
func (s scopedStore) Get(key string) (replication.Record, error) {
	if err := s.policy.CheckRead(key); err != nil {
		return replication.Record{}, err
	}
	return s.all.Get(key)
}

// Usage applies the access rules of the token to the method of the same name.
func (s scopedStore) Usage(prefix string) disk.Usage {
	prefix, err := s.policy.Narrow(prefix)
	if err != nil {
		return disk.Usage{}
	}
	return s.all.Usage(prefix)
}

// Databases returns only the databases that are entirely within the scope.
func (s scopedStore) Databases() map[int]disk.Usage {
	all := s.all.Databases()
	if !s.policy.Grant.ReachesAll() {
		maps.DeleteFunc(all, func(number int, _ disk.Usage) bool {
			return number == 0 || !s.policy.Grant.Reaches(strconv.Itoa(number)+"/")
		})
	}
	return all
}

// The remaining methods describe the node and reveal no keys.

// Len applies the access rules of the token to the method of the same name.
func (s scopedStore) Len() int { return s.all.Len() }

// TombstoneCount applies the access rules of the token to the method of the same name.
func (s scopedStore) TombstoneCount() int { return s.all.TombstoneCount() }

// Seen applies the access rules of the token to the method of the same name.
func (s scopedStore) Seen() *seen.Set { return s.all.Seen() }

// Digest applies the access rules of the token to the method of the same name.
func (s scopedStore) Digest() uint64 { return s.all.Digest() }

// Writable applies the access rules of the token to the method of the same name.
func (s scopedStore) Writable() error { return s.all.Writable() }

// Stats applies the access rules of the token to the method of the same name.
func (s scopedStore) Stats() disk.Stats { return s.all.Stats() }

// Space applies the access rules of the token to the method of the same name.
func (s scopedStore) Space() disk.Room { return s.all.Space() }

// scopedChanges confines watches to the scope of a policy.
type scopedChanges struct {
	policy *access.Policy
	all    changes
}

// Watch applies the access rules of the token to the method of the same name.
func (c scopedChanges) Watch(scope replication.Scope, from replication.Marker) (_ *replication.Watch, err error) {
	if scope.Exact {
		err = c.policy.CheckRead(scope.Prefix)
	} else {
		scope.Prefix, err = c.policy.Narrow(scope.Prefix)
	}
	if err != nil {
		return nil, err
	}
	return c.all.Watch(scope, from)
}

// scopedEvents hides key names in events from tokens that may not read all keys. Events contain keys
// while the log level is debug.
type scopedEvents struct {
	policy *access.Policy
	all    eventLog
}

// After applies the access rules of the token to the method of the same name.
func (e scopedEvents) After(number uint64) ([]events.Event, <-chan struct{}) {
	kept, changed := e.all.After(number)
	if e.policy.Grant.ReachesAll() {
		return kept, changed
	}
	for i := range kept {
		kept[i].Facts = maps.Clone(kept[i].Facts)
		maps.DeleteFunc(kept[i].Facts, func(name, value string) bool {
			return name == "error" || name == "panic" || name == "key" && !e.policy.Grant.Reaches(value)
		})
	}
	return kept, changed
}
