package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/lockkey"
	"github.com/protocol7/snakes/replication"
)

// This file implements state locking for the "http" backend of OpenTofu and Terraform
// (internal/backend/remote-state/http/client.go in both projects). The client sends LOCK with a
// JSON body that contains an ID, passes that ID as a parameter of each write, and sends the JSON
// again with UNLOCK. A forced unlock has either no body or JSON with the ID that the operator gave.
// Clients do not renew their locks, so a lock has no TTL. It is stored under a separate key, with
// the body of LOCK as its value.

// maxStateLock is the maximum size of a lock in bytes. OpenTofu's locks have a few hundred.
const maxStateLock = 64 << 10

// lockID returns the ID in the JSON of a lock, or "".
func lockID(text []byte) string {
	var lock struct{ ID string }
	_ = json.Unmarshal(text, &lock) // invalid JSON has no ID
	return lock.ID
}

// mayPostState reports whether a POST looks like the one with which Terraform saves its state.
func mayPostState(r *http.Request, args arguments) bool {
	return !args.hasAny("add", "ttl") && (args.hasAny("ID") || r.Header["Content-Md5"] != nil)
}

// isState reports whether the body of such a POST is a state, rather than a mistaken counter request. It must be a
// JSON object. Without a lock, it also needs a lineage, which even an encrypted state has.
func isState(body []byte, args arguments) bool {
	var state *struct{ Lineage *string }
	return json.Unmarshal(body, &state) == nil && state != nil && (state.Lineage != nil || args.hasAny("ID"))
}

// lockState handles LOCK. It responds with 200, or with 423 and the current lock if another client
// holds it. A retried LOCK with the holder's ID succeeds.
func (a *API) lockState(w *web.Response, r *http.Request, args arguments) error {
	body, err := w.Body(r, maxStateLock, a.Limits.Requests)
	if err != nil {
		return err
	}
	id := lockID(body)
	if id == "" {
		return errkind.Errorf(errkind.ErrBadParameter,
			"LOCK is for OpenTofu and Terraform state, and its body must be JSON with an ID field. "+
				"For other locks, use POST /-/locks/NAME or 'snakes lock'.")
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

// unlockState handles UNLOCK. It responds with 200 if the state is now unlocked, or with 423 and
// the current lock if another client holds it.
func (a *API) unlockState(w *web.Response, r *http.Request, args arguments) error {
	id := ""
	if r.ContentLength != 0 {
		body, err := w.Body(r, maxStateLock, a.Limits.Requests)
		if err != nil {
			return err
		}
		id = lockID(body)
		if id == "" && len(body) > 0 { // a chunked body may be empty
			return errkind.Errorf(errkind.ErrBadParameter,
				"The body of UNLOCK must be JSON with an ID field. To force-unlock, send no body.")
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

// updateLock atomically applies change to the lock of the state under key, and returns the
// resulting lock. A nil lock means that the state is unlocked.
func (a *API) updateLock(
	w *web.Response, r *http.Request, key string, change func(lock []byte) (next []byte),
) (lock []byte, err error) {
	key += lockkey.TerraformSuffix
	_, err = a.limitUpdate(w, r, key, func(ctx context.Context) (replication.Receipt, error) {
		change := func(current replication.Record) (next replication.Record, write bool) {
			var before []byte
			if !current.Version.IsZero() && !current.Deleted {
				before = current.Value
			}
			lock = change(before)
			return replication.Record{
				Value:       lock,
				ContentType: lockkey.ContentType,
				Deleted:     lock == nil,
			}, !bytes.Equal(lock, before)
		}
		return a.Coordinator.Update(ctx, access.Update{Key: key, Change: change})
	})
	if _, unchanged := errors.AsType[*replication.ConditionError](err); unchanged {
		err = nil
	}
	return lock, err
}

// rejectUnlessHolder responds with 423 and returns true unless the lock of key is held by id. The
// check is not atomic with the following write, but the lock can change hands in between only if an
// operator forces it.
func (a *API) rejectUnlessHolder(w *web.Response, r *http.Request, key, id string) (rejected bool, err error) {
	lock, _, err := a.readValue(w, r, key+lockkey.TerraformSuffix, replication.LevelDefault, nil)
	switch {
	case err != nil && !errors.Is(err, replication.ErrNotFound):
		return false, err
	case err == nil && lockID(lock.Value) == id:
		return false, nil
	}
	return true, sendLock(w, false, lock.Value)
}

// sendLock responds with the lock as the body, and with status 200 if isGranted or 423 otherwise.
func sendLock(w *web.Response, isGranted bool, lock []byte) error {
	if isGranted {
		return w.Send(http.StatusOK, "application/json", lock)
	}
	return w.Send(http.StatusLocked, "application/json", lock)
}
