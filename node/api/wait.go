package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

// maxReadWait limits the wait parameter of a GET.
const maxReadWait = time.Hour

// readOrAwait reads the key of a GET. With the wait parameter, it reads again after each change of the key and after
// the timeout, as long as the client already knows the result.
func (a *API) readOrAwait(
	w *web.Response, r *http.Request, args arguments,
) (record replication.Record, receipt replication.Receipt, err error) {
	wait, err := args.parseDuration("wait", 0, maxReadWait)
	if err != nil {
		return record, receipt, err
	}
	if wait == 0 {
		return a.readValue(w, r, args.key, args.level, args.seen)
	}
	w.IsWaiting = true
	open, done := w.WaitContext(r)
	defer done()
	ctx, cancel := context.WithTimeout(open, wait)
	defer cancel()
	// The watch precedes the first read, so that no change is missed. A changed value needs no watch.
	watch, stop, watchErr := a.openWatch(w, replication.Scope{Prefix: args.key, Exact: true}, nil)
	if watchErr == nil {
		defer stop()
	}
	for isLast := false; ; {
		record, receipt, err := a.readValue(w, r, args.key, args.level, args.seen)
		if isLast || !isUnchanged(r.Header, record, err) {
			return record, receipt, err
		}
		w.ReleaseMemory()
		if watchErr == nil {
			_, watchErr = watch.Next(ctx)
		}
		isLast = errors.Is(watchErr, context.DeadlineExceeded)
		if watchErr != nil && !isLast {
			break
		}
	}
	if open.Err() != nil && r.Context().Err() == nil {
		watchErr = errkind.Errorf(replication.ErrClosed, "The wait was interrupted, because this node is draining "+
			"or stopping, or the token was withdrawn. Retry on another member.")
	}
	return replication.Record{}, replication.Receipt{}, watchErr
}

// isUnchanged reports whether the result of a read is what a waiting client already has: the value in If-None-Match,
// or without that header a missing key.
func isUnchanged(h http.Header, record replication.Record, err error) bool {
	if h.Get(ifNoneMatch.Name) == "" {
		return errors.Is(err, replication.ErrNotFound)
	}
	return err == nil && matchesTag(h[ifNoneMatch.Name], formatETag(record.Version), false)
}
