package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

// Backup returns a backup of all keys and the members that took part in it. The caller reads it to
// its end and closes it. Package [github.com/protocol7/snakes/node/backup] describes the format and
// verifies it: a backup that ends early was cut off by the node or on the network. ctx ends the
// backup, and the node ends it if the caller reads nothing for ten seconds.
//
// The error is [ErrQuorum] if fewer than a majority of the members responded, and [ErrNotReady] if
// the node is not synced or lacks data that others have.
func (c *Client) Backup(ctx context.Context) (io.ReadCloser, Receipt, error) {
	r, err := c.open(ctx, request{method: http.MethodGet, path: "/-/backup", want: http.StatusOK})
	if err != nil {
		return nil, Receipt{}, fmt.Errorf("backup: %w", err)
	}
	receipt := parseReceipt(r.Header)
	switch {
	case r.StatusCode != http.StatusOK:
		_, err = c.readResponse(r, http.StatusOK, c.maxValue)
	case r.Header.Get(nodeHeader) == "":
		err = fmt.Errorf("%w: %s did not return a backup", ErrNotSnakes, r.Request.URL.Redacted())
		_ = r.Body.Close() // its content is of no interest
	}
	if err != nil {
		return nil, receipt, fmt.Errorf("backup: %w", err)
	}
	return r.Body, receipt, nil
}

// RestoreOptions are the options of [Client.Restore].
type RestoreOptions struct {
	// DryRun counts what would be restored and changes nothing.
	DryRun bool
	// AsNew writes the values of the backup as new versions, which replace what the keys have now.
	AsNew bool
}

// Restored is what a restore did with the records of a backup.
type Restored struct {
	// Cluster and Node are the names of the cluster and the node that made the backup. Time is when
	// it began.
	Cluster string    `json:"cluster"`
	Node    string    `json:"node"`
	Time    time.Time `json:"time"`
	// Keys is how many values the backup has, Bytes their total size, and Deletions how many
	// deleted keys it has.
	Keys      uint64 `json:"keys"`
	Deletions uint64 `json:"deletions"`
	Bytes     uint64 `json:"bytes"`
	// The next five add up to Keys and Deletions.
	//
	// Written records were written, or would be in a dry run.
	Written uint64 `json:"written"`
	// Present records were there already.
	Present uint64 `json:"present"`
	// Newer records were not written, since the key has a newer version.
	Newer uint64 `json:"newer"`
	// Forgotten records stay deleted: they were deleted so long ago that no tombstone is left.
	Forgotten uint64 `json:"forgotten"`
	// Skipped are deletions, which a restore with AsNew leaves out.
	Skipped uint64 `json:"skipped"`
	DryRun  bool   `json:"dry_run"`
	AsNew   bool   `json:"as_new"`
	// Body is the body of the response.
	Body []byte `json:"-"`
}

// Restore merges a backup into the cluster. Newer values stay, and so do later deletes. It may be
// repeated. The node verifies the backup while it arrives, and writes its valid beginning before it
// knows the rest, so verify a file before you restore it.
//
// body may still be read for a moment after Restore has returned. After a lost connection, the
// restore continues at the next server if nothing was read from body yet. It also does so if body
// is an [io.Seeker], unless AsNew is set: a second run would undo what clients have written since
// the first.
//
// The error is an [*Error] with the code "bad-backup" if body is not a complete backup. After any
// error, part of the backup may have been restored, except if the node rejected the request at
// once.
func (c *Client) Restore(ctx context.Context, body io.Reader, options RestoreOptions) (Restored, error) {
	query := make(url.Values)
	if options.DryRun {
		query.Set("dry-run", "1")
	}
	if options.AsNew {
		query.Set("as-new", "1")
	}
	if options.AsNew && !options.DryRun {
		body = struct{ io.Reader }{body} // hides Seek
	}
	var restored Restored
	r, err := c.do(ctx, request{
		verb: "restore", method: http.MethodPost, path: "/-/restore", query: query, stream: &stream{reader: body}, want: http.StatusOK, result: &restored,
		header: http.Header{"Expect": {"100-continue"}}, // the node may reject it before the body is sent
	})
	restored.Body = r.body
	return restored, err
}

// stream is a request body that is read while it is sent, to one server after the other.
type stream struct {
	reader io.Reader
	last   *streamBody // the body of the last request
}

// streamBody is the body of one request. Closing it leaves the reader open.
type streamBody struct {
	io.Reader
	isRead atomic.Bool   // some of it was read
	closed chan struct{} // closed when net/http no longer reads it
	close  func()
}

// Read implements io.Reader.
func (b *streamBody) Read(p []byte) (int, error) {
	b.isRead.Store(true)
	return b.Reader.Read(p)
}

// Close implements io.Closer.
func (b *streamBody) Close() error {
	b.close()
	return nil
}

// newBody returns the body of the next request.
func (s *stream) newBody() io.ReadCloser {
	closed := make(chan struct{})
	s.last = &streamBody{Reader: s.reader, closed: closed, close: sync.OnceFunc(func() { close(closed) })}
	return s.last
}

var errPartlyRead = errors.New("cannot retry, because part of the request body was already read")

// rewind prepares the stream for another request, or returns why it cannot be sent again.
func (s *stream) rewind(ctx context.Context) error {
	select {
	case <-s.last.closed: // net/http may still read the body after it has returned an error
	case <-ctx.Done():
		return ctx.Err()
	}
	if !s.last.isRead.Load() {
		return nil
	}
	seeker, ok := s.reader.(io.Seeker)
	if !ok {
		return errPartlyRead
	}
	_, err := seeker.Seek(0, io.SeekStart)
	return err
}
