package api

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// maxDeleteTime limits how long one request deletes keys, so that it responds before proxies time
// out. The client continues with the marker from the response.
const maxDeleteTime = 20 * time.Second

// deletePrefix deletes the keys that start with a prefix.
func (a *API) deletePrefix(w *web.Response, r *http.Request, args arguments) error {
	d, err := a.parseDeletion(args)
	if err != nil {
		return err
	}
	d.Author = a.authorOf(w, r)
	w.Quiet = true // a long duration is normal
	admission, err := w.Admit(r.Context(), a.Limits.Writes, 0)
	if err != nil {
		return err
	}
	defer admission.End()
	done, receipt, err := a.Coordinator.DeletePrefix(admission, d)
	w.SetAcks(receipt)
	if errors.Is(err, replication.ErrUnknownMarker) {
		return errkind.Errorf(errkind.ErrBadParameter,
			"The marker is too old or belongs to another cluster. Omit it to delete all keys that currently match.")
	}
	if err != nil {
		return err
	}
	body := client.PrefixDeleted{Deleted: done.Keys}
	if !done.Done {
		body.Marker = done.After + "," + a.markers.Text(done.Began)
	}
	a.recordDeletion(w, r, args, body)
	return w.SendJSON(http.StatusOK, body)
}

// openDeletion is an unfinished bulk deletion, which the client continues by sending marker.
type openDeletion struct {
	marker string
	keys   int // deleted so far
}

// recordDeletion logs an event with the number of keys that a request has deleted, including the
// earlier requests that it continues. [client.Client.DeletePrefix] starts with a request that
// deletes a single key, which is counted but not logged.
func (a *API) recordDeletion(w *web.Response, r *http.Request, args arguments, done client.PrefixDeleted) {
	keys := done.Deleted
	if before := a.openDeletion.Load(); before != nil && before.marker == args.get("marker") {
		keys += before.keys
	}
	if done.Marker != "" {
		a.openDeletion.Store(&openDeletion{done.Marker, keys})
	}
	if keys > 1 || keys == 1 && done.Marker == "" {
		address := r.RemoteAddr
		if client := r.Header.Get("X-Forwarded-For"); client != "" { // unverified, so it is logged as an addition
			address += " for " + errkind.Truncate(client)
		}
		grant := w.Grant
		grant.Role = a.roleOf(r) // also recognises a local operator
		var where []any
		if prefix, err := parseKeyPrefix(args); err == nil && a.Databases.Store.DatabaseOf(prefix) != head.None {
			where = []any{"db", dbnumber.Of(prefix)}
		}
		requestlog.LogDeletion(a.EventLog, keys, args.hasAny("all"), grant, address, where...)
	}
}

// parseDeletion returns which keys the client wants to delete.
func (a *API) parseDeletion(args arguments) (d replication.PrefixDeletion, err error) {
	d.Prefix, err = parseKeyPrefix(args)
	if err != nil {
		return d, err
	}
	all := args.hasAny("all")
	switch {
	case all == (d.Prefix != ""):
		return d, errkind.Errorf(errkind.ErrBadParameter,
			"Specify which keys to delete: either prefix=TEXT for the keys with that prefix, or all=1 for all keys.")
	case !all:
		if err := a.checkAccepted(d.Prefix); err != nil {
			return d, err
		}
	}
	if text, present := args.lookup("limit"); present {
		d.Limit, err = strconv.Atoi(text)
		if err != nil || d.Limit < 1 {
			return d, errkind.Errorf(errkind.ErrBadParameter, "limit must be a positive integer, not %q.",
				errkind.Truncate(text))
		}
	}
	d.Time = maxDeleteTime
	if text, present := args.lookup("marker"); present {
		after, began, _ := strings.Cut(text, ",") // keys cannot contain a comma
		marker, err := a.markers.Parse(began)
		if err != nil || checkPrefix(after) != nil {
			return d, errkind.Errorf(errkind.ErrBadParameter,
				"marker must be the marker from the previous response, not %q.", errkind.Truncate(text))
		}
		d.After = after
		d.Began = marker
	}
	return d, nil
}
