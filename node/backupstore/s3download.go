package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/protocol7/snakes/node/sleep"
)

const (
	// stallTime is how long a download waits for data before it tries a new connection. It is shorter
	// than the pause after which a node aborts a restore.
	stallTime = 4 * time.Second
	// resumePause is added to the pause before each further attempt to resume a download.
	resumePause = 250 * time.Millisecond
)

var errReplaced = errors.New("the object was replaced during the download")

// download reads an object, and resumes where it was if the connection fails.
type download struct {
	ctx    context.Context // stored because Read has no context
	cancel func()
	store  *bucket
	name   string
	etag   string

	body       io.ReadCloser
	disconnect func() // cancels the request for body
	offset     int64
	err        error // sticky
}

// Open implements Store.
func (b *bucket) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	d := &download{store: b, name: name}
	d.ctx, d.cancel = context.WithCancel(ctx)
	info, _, err := d.request(minio.GetObjectOptions{})
	if err != nil {
		d.cancel()
		return nil, 0, b.wrap("download", name, err)
	}
	d.etag = info.ETag
	return d, max(info.Size, 0), nil
}

func (d *download) request(options minio.GetObjectOptions) (info minio.ObjectInfo, header http.Header, err error) {
	var ctx context.Context
	ctx, d.disconnect = context.WithCancel(d.ctx)
	d.body, err = retryThrottled(func() (body io.ReadCloser, err error) {
		body, info, header, err = d.store.core.GetObject(ctx, d.store.bucket, d.store.key+d.name, options)
		return body, err
	})
	return info, header, err
}

// Read implements io.Reader.
func (d *download) Read(p []byte) (int, error) {
	for failures := 0; d.err == nil; failures++ {
		stalled := time.AfterFunc(stallTime<<failures, d.disconnect)
		n, err := d.body.Read(p)
		stalled.Stop()
		d.offset += int64(n)
		switch {
		case err == io.EOF:
			return n, err
		case n > 0 || err == nil:
			return n, nil // the next call gets any error again
		case failures+1 < maxAttempts:
			err = d.resume(time.Duration(failures) * resumePause)
		case errors.Is(err, context.Canceled):
			err = cmp.Or(d.ctx.Err(), errors.New("the server sends no data"))
		}
		if err != nil {
			d.err = d.store.wrap("download", d.name, fmt.Errorf("interrupted after %d bytes: %w", d.offset, err))
		}
	}
	return 0, d.err
}

// resume requests the rest of the object after a pause.
func (d *download) resume(pause time.Duration) error {
	d.disconnect()
	_ = d.body.Close() // it has already failed
	if err := sleep.For(d.ctx, pause); err != nil {
		return err
	}
	var options minio.GetObjectOptions
	options.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
	info, header, err := d.request(options)
	switch {
	case err != nil:
		return err
	case info.ETag != d.etag:
		return errReplaced
	case d.offset > 0 && !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", d.offset)):
		return errors.New("the server did not return the requested range")
	}
	return nil
}

// Close implements io.Closer. It may be called during a Read. Cancelling releases the response.
func (d *download) Close() error {
	d.cancel()
	return nil
}
