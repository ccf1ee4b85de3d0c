package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

// OpenTofu and Terraform keep their state under a key by the backend "http" (in both
// internal/backend/remote-state/http/client.go). LOCK has JSON with an ID, each PUT then has that ID
// as a parameter, and UNLOCK has the JSON again. If an operator forces it, UNLOCK has no body, or JSON
// with the ID that the operator gave. They renew nothing, so the lock stays until UNLOCK. It is the
// JSON of LOCK, as the value of a key of its own.

const (
	// stateLockSuffix is what the key of the lock has after that of the state.
	stateLockSuffix = ".lock"
	// maxStateLock is the size of the largest lock in bytes. Those of OpenTofu have some hundred.
	maxStateLock = 64 << 10
)

// lockID returns the ID in the JSON of a lock, or "".
func lockID(text []byte) string {
	var lock struct{ ID string }
	_ = json.Unmarshal(text, &lock) // then it has no ID
	return lock.ID
}

// lockState answers LOCK: 200, or 423 with the lock that another client has. A client that sends
// LOCK again, because it got no answer, has the lock.
func (a *API) lockState(w *web.Response, r *http.Request, args arguments) error {
	body, err := w.Body(r, maxStateLock, a.requestMemory)
	if err != nil {
		return err
	}
	id := lockID(body)
	if id == "" {
		return errkind.Errorf(errkind.ErrBadParameter, "LOCK is for OpenTofu and Terraform state, and its body must be JSON with an ID field. "+
			"For other locks, use 'snakes lock'.")
	}
	lock, err := a.updateLock(w, r, args.key, func(lock []byte) (next []byte) {
		if lock == nil {
			return body
		}
		return lock
	})
	if err != nil {
		return err
	}
	return sendLock(w, lockID(lock) == id, lock)
}

// unlockState answers UNLOCK: 200 if there is no lock any more, or 423 with that of another client.
func (a *API) unlockState(w *web.Response, r *http.Request, args arguments) error {
	id := ""
	if r.ContentLength != 0 {
		body, err := w.Body(r, maxStateLock, a.requestMemory)
		if err != nil {
			return err
		}
		if id = lockID(body); id == "" && len(body) > 0 { // a body in chunks may be empty
			return errkind.Errorf(errkind.ErrBadParameter, "The body of UNLOCK must be JSON with an ID field. To force-unlock, send no body.")
		}
	}
	lock, err := a.updateLock(w, r, args.key, func(lock []byte) (next []byte) {
		if id == "" || lockID(lock) == id {
			return nil
		}
		return lock
	})
	if err != nil {
		return err
	}
	return sendLock(w, lock == nil, lock)
}

// updateLock replaces the lock of the state under key by what change makes of it, and returns that.
// nil is no lock.
func (a *API) updateLock(w *web.Response, r *http.Request, key string, change func(lock []byte) (next []byte)) (lock []byte, err error) {
	key += stateLockSuffix
	err = a.limitUpdate(w, r, key, func(ctx context.Context) error {
		change := func(current replication.Record) (next replication.Record, write bool) {
			var before []byte
			if !current.Version.IsZero() && !current.Deleted {
				before = current.Value
			}
			lock = change(before)
			return replication.Record{Value: lock, ContentType: "application/json", Deleted: lock == nil}, !bytes.Equal(lock, before)
		}
		_, err := a.Coordinator.Update(ctx, access.Update{Key: key, Change: change})
		return err
	})
	if _, stays := errors.AsType[*replication.ConditionError](err); stays {
		err = nil
	}
	return lock, err
}

// refuseOthers answers a PUT of a state with 423, and reports that, unless the lock of key has id.
// Another client may get the lock before the state is written, but only if an operator forces it.
func (a *API) refuseOthers(w *web.Response, r *http.Request, key, id string) (refused bool, err error) {
	lock, _, err := a.readValue(w, r, key+stateLockSuffix, replication.LevelDefault, nil)
	switch {
	case err != nil && !errors.Is(err, replication.ErrNotFound):
		return false, err
	case err == nil && lockID(lock.Value) == id:
		return false, nil
	}
	return true, sendLock(w, false, lock.Value)
}

// sendLock answers with a lock: 200 if the client has what it wants, or 423.
func sendLock(w *web.Response, isGranted bool, lock []byte) error {
	if isGranted {
		return w.Send(http.StatusOK, "application/json", lock)
	}
	return w.Send(http.StatusLocked, "application/json", lock)
}
