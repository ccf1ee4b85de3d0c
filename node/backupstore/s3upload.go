package backupstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// partSize is the size of the parts of a multipart upload, and of the only buffer that it needs.
	partSize = 8 << 20
	// maxParts is the limit of S3.
	maxParts = 10_000
	// abortTimeout is short because a node that is shutting down waits for the abort.
	abortTimeout = 2 * time.Second
)

// objectWriter uploads an object of unknown size, one part at a time. An object of one part takes a
// single request. DisableContentSha256 only turns off chunked signatures, which some services lack.
type objectWriter struct {
	ctx    context.Context // stored because Write has no context
	store  *bucket
	name   string
	id     string // of the unfinished multipart upload, if there is one
	buffer []byte
	parts  []minio.CompletePart
}

func (b *bucket) create(ctx context.Context, name string) (fileWriter, error) {
	return &objectWriter{ctx: ctx, store: b, name: name, buffer: make([]byte, 0, partSize)}, nil
}

// Write implements io.Writer.
func (w *objectWriter) Write(p []byte) (written int, err error) {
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

// checksums returns the checksums of the buffer. Buckets with Object Lock require the MD5.
func (w *objectWriter) checksums() (md5Base64, sha256Hex string) {
	md5Sum := md5.Sum(w.buffer)
	sha256Sum := sha256.Sum256(w.buffer)
	return base64.StdEncoding.EncodeToString(md5Sum[:]), hex.EncodeToString(sha256Sum[:])
}

func (w *objectWriter) sendPart() (err error) {
	b := w.store
	if len(w.parts) == maxParts {
		return fmt.Errorf("a backup in S3 cannot exceed %d GiB; use a directory", partSize*maxParts>>30)
	}
	if w.id == "" {
		w.id, err = retryThrottled(func() (string, error) {
			return b.core.NewMultipartUpload(w.ctx, b.bucket, b.key+w.name, minio.PutObjectOptions{})
		})
		if err != nil {
			return b.wrap("create", w.name, err)
		}
	}
	options := minio.PutObjectPartOptions{DisableContentSha256: true}
	options.Md5Base64, options.Sha256Hex = w.checksums()
	number := len(w.parts) + 1
	part, err := retryThrottled(func() (minio.ObjectPart, error) {
		return b.core.PutObjectPart(
			w.ctx, b.bucket, b.key+w.name, w.id, number, bytes.NewReader(w.buffer), int64(len(w.buffer)), options)
	})
	if err != nil {
		return b.wrap("upload", w.name, err)
	}
	w.parts = append(w.parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
	w.buffer = w.buffer[:0]
	return nil
}

func (w *objectWriter) commit() error {
	b := w.store
	if w.id == "" {
		md5Base64, sha256Hex := w.checksums()
		_, err := retryThrottled(func() (minio.UploadInfo, error) {
			return b.core.PutObject(w.ctx, b.bucket, b.key+w.name, bytes.NewReader(w.buffer), int64(len(w.buffer)),
				md5Base64, sha256Hex, minio.PutObjectOptions{DisableContentSha256: true})
		})
		return b.wrap("upload", w.name, err)
	}
	if err := w.sendPart(); err != nil {
		return err
	}
	_, err := retryThrottled(func() (minio.UploadInfo, error) {
		return b.core.CompleteMultipartUpload(w.ctx, b.bucket, b.key+w.name, w.id, w.parts, minio.PutObjectOptions{})
	})
	if err != nil { // the reply may be lost, and then a retry finds no upload
		return unconfirmedError{b.wrap("complete", w.name, err)}
	}
	w.id = ""
	return nil
}

func (w *objectWriter) abort() {
	if w.id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.ctx), abortTimeout)
	defer cancel()
	_ = w.store.core.AbortMultipartUpload(ctx, w.store.bucket, w.store.key+w.name, w.id) // see fileWriter
}
