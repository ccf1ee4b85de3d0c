package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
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
		if errors.Is(err, replication.ErrNotFound) && a.isVersionOfValue(args.key, receipt.Version) {
			receipt.Version = version.Version{} // the client must not take it for the ETag of a delete
		}
		if isLast || !isUnchanged(r.Header[ifNoneMatch.Name], record, receipt, err) {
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

// isVersionOfValue reports whether v belongs to a stored value. A read reports such a version for a missing key if the
// value has expired or has been flushed, and has no tombstone yet.
func (a *API) isVersionOfValue(key string, v version.Version) bool {
	local, _ := a.Store.Lookup(key) // zero without a readable record
	return !local.Deleted && local.Version.IsSameWrite(v)
}

// isUnchanged reports whether the result of a read is what a waiting client already has, according to the tags in its
// If-None-Match. A client knows that the key is missing if it sends no tag, the empty tag as curl does, or the ETag
// of the delete. "*" stands for any value.
func isUnchanged(tags []string, record replication.Record, receipt replication.Receipt, err error) bool {
	if !errors.Is(err, replication.ErrNotFound) {
		return err == nil && matchesTag(tags, formatETag(record.Version), false)
	}
	all := strings.Join(tags, ",")
	return all == "" || all == `""` || all != "*" && matchesTag(tags, formatETag(receipt.Version), false)
}
