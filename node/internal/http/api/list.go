package api

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// defaultLimit is the page size if the client sets no limit.
const defaultLimit = 100

// listQuery holds the parameters of a list request.
type listQuery struct {
	span       replication.Span
	level      replication.Level
	writes     []version.Version // writes that the response must reflect; may be nil
	delimiter  string            // empty for a flat list without folders
	withValues bool
}

func parseListQuery(args arguments) (q listQuery, err error) {
	q = listQuery{level: args.level, writes: args.seen, withValues: args.hasAny("values")}
	q.span.Prefix, err = parseKeyPrefix(args)
	if err != nil {
		return q, err
	}
	q.span.After, err = parsePrefix(args, "after")
	if err != nil {
		return q, err
	}
	q.span.Limit, err = parseLimit(args)
	if err != nil {
		return q, err
	}
	delimiter, present := args.lookup("delimiter")
	q.delimiter = delimiter
	if present && !areDelimiters(delimiter) {
		return q, errkind.Errorf(errkind.ErrBadParameter,
			"delimiter must be a separator that can occur in keys, such as a slash, or several separated by commas, "+
				"not %q.", errkind.Truncate(q.delimiter))
	}
	return q, nil
}

func (a *API) listKeys(w *web.Response, r *http.Request, args arguments) error {
	q, err := parseListQuery(args)
	if err != nil {
		return err
	}
	if q.writes != nil {
		if q.level, err = a.awaitWrites(r.Context(), "", q.level, q.writes); err != nil {
			return err
		}
	}
	var found replication.Listing
	var receipt replication.Receipt
	err = w.WithReadLimit(r.Context(), a.Limits.Reads, 0, func() error {
		found, receipt, err = a.findKeys(r.Context(), q)
		a.sizes.Correct(found.Keys)
		return err
	})
	w.SetAcks(receipt)
	if err != nil {
		return err
	}
	for i := range found.Keys {
		found.Keys[i].Ends = a.ToWall(found.Keys[i].Ends)
	}
	p := newPageWriter()
	defer p.release()
	next := found.Next
	if q.withValues {
		next, err = a.addValues(w, r, p, found, q)
		if err != nil {
			return err
		}
	} else {
		*p = slices.Grow(*p, len(found.Keys)*keyBytes)
		for _, e := range found.Keys {
			p.addKey(e, nil)
		}
	}
	if next != found.Next { // the values filled the page early, so drop the folders beyond its end
		found.Folders = slices.DeleteFunc(found.Folders, func(folder string) bool { return folder > next })
	}
	linkNextPage(w, r, next)
	return w.Send(http.StatusOK, "application/json", p.finish(found.Folders, next))
}

// linkNextPage sets the Link header to the URL of the page that follows the cursor next, unless that is empty.
func linkNextPage(w *web.Response, r *http.Request, next string) {
	if next != "" {
		query := r.URL.Query()
		query.Set("after", next)
		w.Set("Link", "<"+r.URL.Path+"?"+query.Encode()+`>; rel="next"`)
	}
}

func (a *API) findKeys(ctx context.Context, q listQuery) (replication.Listing, replication.Receipt, error) {
	switch {
	case q.delimiter != "":
		return a.Coordinator.ListFolders(ctx, q.span, q.delimiter, q.level, q.writes != nil)
	case q.writes != nil:
		return a.Coordinator.ListWithLocal(ctx, q.span, q.level)
	}
	return a.Coordinator.List(ctx, q.span, q.level)
}

// parseLimit returns the requested page size.
func parseLimit(args arguments) (int, error) {
	text, present := args.lookup("limit")
	if !present {
		return defaultLimit, nil
	}
	limit, err := strconv.ParseUint(text, 10, 32)
	if err != nil || limit < 1 || limit > replication.MaxSpan {
		return 0, errkind.Errorf(errkind.ErrBadParameter, "limit must be an integer from 1 to %d, not %q.",
			replication.MaxSpan, errkind.Truncate(text))
	}
	return int(limit), nil
}
