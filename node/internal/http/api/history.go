package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// authorOf returns how the history names the sender of a write.
func (a *API) authorOf(w *web.Response, r *http.Request) string {
	if a.LookupToken != nil {
		return w.Grant.Label()
	}
	host, _, _ := strings.CutLast(r.RemoteAddr, ":") // net.SplitHostPort allocates for an address without a port
	return strings.Trim(host, "[]")
}

// hideAuthors removes the authors that a scoped token may not see, which are all but its own name.
func hideAuthors(revisions []client.Revision, viewer token.Grant) {
	for i := range revisions {
		if !viewer.ReachesAll() && revisions[i].Author != viewer.Label() {
			revisions[i].Author = ""
		}
	}
}

// KeyHistory returns the revisions of a key in the scope of a, as viewer may see them.
func (a *API) KeyHistory(ctx context.Context, viewer token.Grant, key string) (client.KeyHistory, error) {
	if err := a.policy.CheckRead(key); err != nil || a.History == nil {
		return client.KeyHistory{Key: key}, err
	}
	history, err := a.History.History(ctx, key)
	hideAuthors(history.Revisions, viewer)
	return history, err
}

// ReadRevision returns the value of a revision of a key in the scope of a. The error wraps replication.ErrNotFound if
// the revision is a delete, or has been trimmed or erased.
func (a *API) ReadRevision(ctx context.Context, key, etag string) (replication.Record, error) {
	if err := a.policy.CheckRead(key); err != nil {
		return replication.Record{}, err
	}
	v, err := version.Parse(strings.Trim(strings.TrimPrefix(etag, "W/"), `"`))
	if err != nil {
		return replication.Record{}, errkind.Errorf(errkind.ErrBadParameter,
			"etag must be the ETag of a revision, not %q.", errkind.Truncate(etag))
	}
	return a.History.Value(ctx, key, v)
}

// getHistory responds with the revisions of a key as JSON, or with one of its values as the raw body.
func (a *API) getHistory(w *web.Response, r *http.Request, args arguments) error {
	etag, hasETag := args.lookup("etag")
	switch hasTime := args.hasAny("at"); {
	case hasETag && hasTime:
		return errkind.Errorf(errkind.ErrBadParameter, "etag and at are mutually exclusive. Send only one of them.")
	case hasETag:
		return a.sendPastValue(w, r, func() (replication.Record, error) {
			return a.ReadRevision(r.Context(), args.key, etag)
		})
	case hasTime:
		at, err := a.parseAt(args)
		if err != nil {
			return err
		}
		return a.sendPastValue(w, r, func() (replication.Record, error) {
			return a.History.ValueAt(r.Context(), args.key, at)
		})
	}
	return a.sendHistory(w, r, func() (any, error) { return a.KeyHistory(r.Context(), w.Grant, args.key) })
}

func (a *API) sendPastValue(w *web.Response, r *http.Request, read func() (replication.Record, error)) error {
	var record replication.Record
	err := w.WithReadLimit(r.Context(), a.Limits.Reads, a.MaxValue, func() (err error) {
		if record, err = read(); err != nil {
			return err
		}
		return w.ReserveMemory(r.Context(), a.Limits.Responses, int64(len(record.Value)))
	})
	if err != nil {
		return err
	}
	w.Set("Etag", formatETag(record.Version))
	sendValue(w, r, record)
	return nil
}

// sendHistory sends the result of read as JSON. read holds few values at a time, whose sizes are unknown in advance.
func (a *API) sendHistory(w *web.Response, r *http.Request, read func() (any, error)) error {
	var body any
	err := w.WithReadLimit(r.Context(), a.Limits.Reads, a.MaxValue, func() (err error) {
		if err := w.ReserveMemory(r.Context(), a.Limits.Responses, valueCopies*maxValueBytes); err != nil {
			return err
		}
		body, err = read()
		return err
	})
	if err != nil {
		return err
	}
	return w.SendJSON(http.StatusOK, body)
}

func (a *API) parseAt(args arguments) (time.Time, error) {
	at, err := client.ParseTime(args.get("at"), time.Now())
	if err != nil {
		return at, errkind.Errorf(errkind.ErrBadParameter, "at %v, not %q.", err, errkind.Truncate(args.get("at")))
	}
	return at, nil
}

// parseHistorySpan returns the page of the history that a client requests, narrowed to its scope.
func (a *API) parseHistorySpan(args arguments) (span replication.Span, err error) {
	if span.Prefix, err = parseKeyPrefix(args); err != nil {
		return span, err
	}
	if span.Limit, err = parseLimit(args); err != nil {
		return span, err
	}
	if span.After = args.get("after"); span.Valid() != nil {
		return span, errkind.Errorf(errkind.ErrBadParameter,
			"after must be the URL-encoded next field of the previous page, not %q.", errkind.Truncate(span.After))
	}
	span.Prefix, err = a.policy.Narrow(span.Prefix)
	return span, err
}

func (a *API) listRevisions(w *web.Response, r *http.Request, args arguments) error {
	span, err := a.parseHistorySpan(args)
	if err != nil {
		return err
	}
	return a.sendHistory(w, r, func() (any, error) {
		page, err := a.History.Revisions(r.Context(), span.Prefix, span.After, span.Limit)
		hideAuthors(page.Revisions, w.Grant)
		return page, err
	})
}

func (a *API) listPastStates(w *web.Response, r *http.Request, args arguments) error {
	at, err := a.parseAt(args)
	if err != nil {
		return err
	}
	if args.hasAny("key") {
		return a.getPastState(w, r, args, at)
	}
	span, err := a.parseHistorySpan(args)
	if err != nil {
		return err
	}
	return a.sendHistory(w, r, func() (any, error) { return a.History.StatesAt(r.Context(), span, at) })
}

func (a *API) getPastState(w *web.Response, r *http.Request, args arguments, at time.Time) error {
	if args.hasAny("prefix", "name-prefix", "after") {
		return errkind.Errorf(errkind.ErrBadParameter, "key cannot be combined with prefix or after.")
	}
	key, err := ParseKey(args.get("key"))
	if err != nil {
		return err
	}
	if err := a.policy.CheckRead(key); err != nil {
		return err
	}
	return a.sendHistory(w, r, func() (any, error) { return a.History.StateAt(r.Context(), key, at) })
}

func (a *API) listHistoryPrefixes(w *web.Response, r *http.Request, _ arguments) error {
	prefixes, err := a.History.Prefixes(r.Context())
	if err != nil {
		return err
	}
	return w.SendJSON(http.StatusOK, client.HistoryPrefixList{Prefixes: prefixes})
}

func (a *API) enableHistory(w *web.Response, r *http.Request, args arguments) error {
	wanted, err := parseHistoryPrefix(args)
	if err != nil {
		return err
	}
	w.Quiet = true // it waits for nodes that are down
	done, err := a.History.Enable(r.Context(), wanted)
	if err != nil {
		return err
	}
	a.logHistoryChange(w, "history turned on", "revisions", done.Revisions, "max_age", done.MaxAge())
	return w.SendJSON(http.StatusOK, done)
}

func parseHistoryPrefix(args arguments) (p client.HistoryPrefix, err error) {
	if text, present := args.lookup("revisions"); present {
		p.Revisions, err = strconv.Atoi(text)
		if err != nil || p.Revisions < 1 || p.Revisions > client.MaxRevisions {
			return p, errkind.Errorf(errkind.ErrBadParameter, "revisions must be an integer from 1 to %d, not %q.",
				client.MaxRevisions, errkind.Truncate(text))
		}
	}
	if text, present := args.lookup("max-age"); present {
		age, err := client.ParseTTL(text)
		if err != nil {
			return p, errkind.Errorf(errkind.ErrBadParameter, "max-age %v, not %q.", err, errkind.Truncate(text))
		}
		p.MaxAgeSeconds = int64(age / time.Second)
	}
	p.Prefix, err = parseKeyPrefix(args)
	return p, err
}

func (a *API) disableHistory(w *web.Response, r *http.Request, args arguments) error {
	prefix, err := parseKeyPrefix(args)
	if err != nil {
		return err
	}
	if prefix == "" {
		return errkind.Errorf(errkind.ErrBadParameter, "prefix is required. GET %s lists the prefixes.", prefixesPath)
	}
	w.Quiet = true
	done, err := a.History.Disable(r.Context(), prefix)
	if err != nil {
		return err
	}
	a.logHistoryChange(w, "history turned off", "revisions", done.Deleted)
	return w.SendJSON(http.StatusOK, done)
}

func (a *API) eraseHistory(w *web.Response, r *http.Request, args arguments) error {
	done, err := a.History.Erase(r.Context(), args.key)
	if err != nil {
		return err
	}
	a.logHistoryChange(w, "history of a key erased", "revisions", done.Revisions, "conflicts", done.Conflicts)
	return w.SendJSON(http.StatusOK, done)
}

// logHistoryChange logs an event. It names no key or prefix, because tokens without access to them can read events.
func (a *API) logHistoryChange(w *web.Response, message string, fields ...any) {
	a.EventLog.Info(message, requestlog.AppendTokenName(fields, w.Grant)...)
}
