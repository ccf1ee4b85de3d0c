package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/service/lockstate"
	"github.com/protocol7/snakes/replication"
)

// lockStore accesses one lock within the scope and the limits of a request.
type lockStore struct {
	api *API
	w   *web.Response
	r   *http.Request
	key string
}

// Peek implements lockqueue.Store.
func (l lockStore) Peek() (lockstate.State, error) {
	record, err := l.api.Store.Get(l.key)
	if err != nil {
		return lockstate.State{}, err
	}
	return parseLock(record)
}

// Update implements lockqueue.Store. Each call has its own deadline.
func (l lockStore) Update(ctx context.Context, change func(*lockstate.State) bool) (s lockstate.State, err error) {
	ctx, err = replication.NextStep(ctx)
	if err != nil {
		return s, err
	}
	var rejection error
	update := access.Update{Key: l.key, Change: func(current replication.Record) (next replication.Record, write bool) {
		if s, rejection = parseLock(current); rejection == nil {
			next, write, rejection = l.apply(&s, current, change)
		}
		return next, write
	}}
	write := func(ctx context.Context) (replication.Receipt, error) { return l.api.Coordinator.Update(ctx, update) }
	_, err = l.api.limitUpdate(l.w, l.r.WithContext(ctx), l.key, write)
	if _, unchanged := errors.AsType[*replication.ConditionError](err); unchanged {
		err = rejection
	}
	return s, err
}

// updateOwn applies change if id holds the lock, and otherwise returns errkind.ErrLockLost.
func (l lockStore) updateOwn(id string, change func(*lockstate.State)) (lockstate.State, error) {
	isHolder := false
	s, err := l.Update(l.r.Context(), func(s *lockstate.State) bool {
		isHolder = s.Holder != nil && s.Holder.ID == id
		if isHolder {
			change(s)
		}
		return isHolder
	})
	if err == nil && !isHolder {
		err = errkind.ErrLockLost
	}
	return s, err
}

// apply applies change to s, the lock in current, and returns the record that replaces current.
func (l lockStore) apply(
	s *lockstate.State, current replication.Record, change func(*lockstate.State) bool,
) (next replication.Record, write bool, err error) {
	now, timeErr := l.api.Coordinator.ExpiryAfter(0)
	wall, offset, isWallCurrent := l.api.Coordinator.AgreedWall()
	s.TokenTime = wall
	stored := s.Token
	setExpiry := func(ends int64) {
		if ends != 0 && timeErr == nil {
			s.Expiry = time.Now().Add(time.Duration(ends-now) * time.Millisecond)
		}
	}
	setExpiry(current.Ends)
	if s.IsMissing {
		stored = 0
		s.Token = wall.UnixMicro()
		current.Ends = now // even a write that only lists waiters creates a key that expires
	}
	switch {
	case !change(s):
		return next, false, nil
	case timeErr != nil && (s.IsRenewed() || stored == 0):
		return next, false, timeErr
	case s.Token != stored && !isWallCurrent:
		return next, false, errkind.Errorf(replication.ErrClusterTimeUnknown, "This node cannot issue a fencing "+
			"token until it has compared its clock with a majority. Retry in a few seconds, or use another node.")
	}
	next = replication.Record{ContentType: lockstate.ContentType, Ends: s.KeyExpiry(current.Ends, now, offset)}
	s.IsMissing = false
	setExpiry(next.Ends)
	next.Value, err = s.Encode()
	if size := len(next.Value); size > len(current.Value) && int64(size) > l.api.maxValueFor(l.key) {
		err = errkind.Errorf(errkind.ErrTooLarge, "The lock needs %d bytes, which exceeds --max-value.", size)
	}
	return next, err == nil, err
}

// announceDirectClient requests a turn for a lock client whose conditional write of value has failed
// with err. Nodes can change a busy lock so quickly that none of that client's writes ever succeeds.
func (a *API) announceDirectClient(w *web.Response, r *http.Request, key string, value []byte, err error) {
	failed, isUnmet := errors.AsType[*replication.ConditionError](err)
	if !isUnmet || failed.Current.Deleted || failed.Current.Version.IsZero() || r.Header["If-Match"] == nil {
		return
	}
	if attempt, ok := lockstate.ParseAttempt(value); ok {
		// After an error, the client's next attempt has the same effect.
		_, _ = lockStore{a, w, r, key}.Update(r.Context(), func(s *lockstate.State) bool { return s.Await(attempt) })
	}
}

// parseLock returns the single-holder lock in a record.
func parseLock(r replication.Record) (lockstate.State, error) {
	if r.Version.IsZero() || r.Deleted {
		return lockstate.Missing(1), nil
	}
	s, err := lockstate.ParseFor(1, r.Value)
	if err != nil {
		return s, errkind.ErrNotLock
	}
	return s, nil
}
