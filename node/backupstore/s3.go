package backupstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
)

const (
	// partSize is the size of the parts of a multipart upload, and of the only buffer that it needs.
	partSize = 8 << 20
	// maxParts is the limit of S3.
	maxParts = 10_000
)

// bucket is a Store in S3-compatible storage. The key of its location is the prefix of its objects.
type bucket struct {
	s3Location
	core      *minio.Core
	transport *http.Transport
}

// List implements Store.
func (b *bucket) List(ctx context.Context, prefix string) (names []string, err error) {
	for object := range b.core.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: b.key + prefix}) {
		if object.Err != nil {
			return nil, b.wrap("list", "", object.Err)
		}
		if name := strings.TrimPrefix(object.Key, b.key); name != "" && !strings.Contains(name, "/") {
			names = append(names, name)
		}
	}
	return names, ctx.Err() // the iteration ends without an error if ctx is done
}

// Open implements Store.
func (b *bucket) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	body, info, _, err := b.core.GetObject(ctx, b.bucket, b.key+name, minio.GetObjectOptions{})
	return body, max(info.Size, 0), b.wrap("read", name, err)
}

// Location implements Store.
func (b *bucket) Location(name string) string {
	return (&url.URL{Scheme: "s3", Host: b.bucket, Path: "/" + b.key + name, RawQuery: b.query}).String()
}

// Close implements Store.
func (b *bucket) Close() { b.transport.CloseIdleConnections() }

// wrap adds the operation and the object to err, unless err is nil.
func (b *bucket) wrap(operation, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s: %w", operation, b.Location(name), err)
}

func (b *bucket) create(ctx context.Context, name string) (fileWriter, error) {
	id, err := b.core.NewMultipartUpload(ctx, b.bucket, b.key+name, minio.PutObjectOptions{})
	if err != nil {
		return nil, b.wrap("create", name, err)
	}
	return &multipartWriter{ctx: ctx, store: b, name: name, id: id, buffer: make([]byte, 0, partSize)}, nil
}

func (b *bucket) rename(ctx context.Context, from, to string) error {
	// Unlike CopyObject, ComposeObject also copies objects above 5 GiB.
	_, err := b.core.ComposeObject(ctx,
		minio.CopyDestOptions{Bucket: b.bucket, Object: b.key + to},
		minio.CopySrcOptions{Bucket: b.bucket, Object: b.key + from})
	if err != nil {
		return b.wrap("copy to", to, err)
	}
	_ = b.remove(ctx, from) // the backup is published, and Prune retries and reports the removal
	return nil
}

func (b *bucket) remove(ctx context.Context, name string) error {
	return b.wrap("remove", name, b.core.RemoveObject(ctx, b.bucket, b.key+name, minio.RemoveObjectOptions{}))
}

// abortUploads handles the first 1,000 uploads, and leaves any others to the next call.
func (b *bucket) abortUploads(ctx context.Context, prefix string, matches func(string) bool) error {
	found, err := b.core.ListMultipartUploads(ctx, b.bucket, b.key+prefix, "", "", "", 1000)
	if err != nil {
		return b.wrap("list the uploads in", "", err)
	}
	for _, upload := range found.Uploads {
		name := strings.TrimPrefix(upload.Key, b.key)
		if !matches(name) {
			continue
		}
		err := b.core.AbortMultipartUpload(ctx, b.bucket, upload.Key, upload.UploadID)
		if err != nil && minio.ToErrorResponse(err).Code != minio.NoSuchUpload {
			return b.wrap("abort the upload of", name, err)
		}
	}
	return nil
}

// multipartWriter uploads an object of unknown size, one part at a time.
type multipartWriter struct {
	ctx        context.Context // stored because Write has no context
	store      *bucket
	name, id   string
	buffer     []byte
	parts      []minio.CompletePart
	isFinished bool
}

// Write implements io.Writer.
func (w *multipartWriter) Write(p []byte) (written int, err error) {
	for written < len(p) {
		if len(w.buffer) == partSize {
			if err := w.sendPart(); err != nil {
				return written, err
			}
		}
		n := min(len(p)-written, partSize-len(w.buffer))
		w.buffer = append(w.buffer, p[written:written+n]...)
		written += n
	}
	return written, nil
}

func (w *multipartWriter) sendPart() error {
	b := w.store
	if len(w.parts) == maxParts {
		return fmt.Errorf("a backup in S3 cannot exceed %d GiB; use a directory", partSize*maxParts>>30)
	}
	sum := sha256.Sum256(w.buffer)
	// DisableContentSha256 only turns off chunked signatures, which not all services implement.
	options := minio.PutObjectPartOptions{Sha256Hex: hex.EncodeToString(sum[:]), DisableContentSha256: true}
	number := len(w.parts) + 1
	part, err := b.core.PutObjectPart(
		w.ctx, b.bucket, b.key+w.name, w.id, number, bytes.NewReader(w.buffer), int64(len(w.buffer)), options)
	if err != nil {
		return b.wrap("upload", w.name, err)
	}
	w.parts = append(w.parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
	w.buffer = w.buffer[:0]
	return nil
}

func (w *multipartWriter) finish() error {
	if err := w.sendPart(); err != nil {
		return err
	}
	b := w.store
	_, err := b.core.CompleteMultipartUpload(w.ctx, b.bucket, b.key+w.name, w.id, w.parts, minio.PutObjectOptions{})
	w.isFinished = err == nil
	return b.wrap("complete", w.name, err)
}

func (w *multipartWriter) abort(ctx context.Context) {
	if b := w.store; !w.isFinished {
		_ = b.core.AbortMultipartUpload(ctx, b.bucket, b.key+w.name, w.id) // see Upload.Discard
	}
}
