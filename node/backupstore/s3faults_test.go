package backupstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
)

// fakeBucket is a small S3 service with one multipart upload at a time.
type fakeBucket struct {
	mu      sync.Mutex
	objects map[string][]byte
	upload  []byte // nil if there is none
	// interfere reports whether it has handled a request.
	interfere func(w http.ResponseWriter, r *http.Request, name string) bool
}

func openFakeBucket(t *testing.T) (*fakeBucket, Store) {
	useStaticKeys(t)
	b := &fakeBucket{objects: make(map[string][]byte)}
	return b, openAt(t, serve(t, b.ServeHTTP), Options{})
}

func sendS3Error(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message></Error>", code)
}

func (b *fakeBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	b.mu.Lock()
	defer b.mu.Unlock()
	name, query := strings.TrimPrefix(r.URL.Path, "/bucket/prefix/"), r.URL.Query()
	content, exists := b.objects[name]
	switch {
	case b.interfere != nil && b.interfere(w, r, name):
	case query.Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult>")
		for name, content := range b.objects {
			if key := "prefix/" + name; strings.HasPrefix(key, query.Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, len(content))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case query.Has("uploads") && r.Method == http.MethodGet:
		fmt.Fprint(w, "<Result><Upload><Key>prefix/abandoned</Key><UploadId>2</UploadId></Upload></Result>")
	case query.Has("uploads"):
		b.upload = []byte{}
		fmt.Fprint(w, "<Result><UploadId>1</UploadId></Result>")
	case query.Has("uploadId") && (b.upload == nil || r.Method == http.MethodDelete):
		sendS3Error(w, http.StatusNotFound, minio.NoSuchUpload)
	case query.Has("partNumber"):
		b.upload = append(b.upload, body...)
	case query.Has("uploadId"):
		b.complete(name)
		fmt.Fprint(w, "<Result><Bucket>bucket</Bucket></Result>")
	case r.Method == http.MethodPut:
		b.objects[name] = body
	case r.Method == http.MethodDelete:
		delete(b.objects, name)
		w.WriteHeader(http.StatusNoContent)
	case !exists:
		sendS3Error(w, http.StatusNotFound, minio.NoSuchKey)
	default:
		http.ServeContent(w, r, "", someTime, bytes.NewReader(content))
	}
}

func (b *fakeBucket) complete(name string) {
	b.objects[name] = b.upload
	b.upload = nil
}

// publishParts stores a file of two parts.
func publishParts(t *testing.T, store Store, name string) error {
	u, err := newUpload(t.Context(), store, name, nil)
	must(t, err)
	defer u.file.abort()
	_, err = u.Write(make([]byte, partSize+1))
	return errors.Join(err, u.publish(t.Context()))
}

func TestArchivedBackupsAreListedAndKept(t *testing.T) {
	b, store := openFakeBucket(t)
	archived := saveKeys(t, store, 1, "a").String()
	b.interfere = func(w http.ResponseWriter, r *http.Request, name string) bool {
		isArchived := r.Method == http.MethodGet && strings.Contains(name, archived)
		if isArchived {
			sendS3Error(w, http.StatusForbidden, "InvalidObjectState")
		}
		return isArchived
	}
	saveKeys(t, store, 2, "a")
	newest := saveKeys(t, store, 3, "a")
	protected, err := Prune(t.Context(), store, newest, 1)
	if err != nil || len(protected) > 0 {
		t.Errorf("got %v, %v, want no backup from before a loss", protected, err)
	}
	wantCatalog(t, store, "3 complete", "1 archived")
	if _, _, err := store.Open(t.Context(), archived); err == nil || !strings.Contains(err.Error(), "is archived") {
		t.Errorf("got %v, want advice on the archived object", err)
	}
}

func TestTheReadBackDecidesIfACompletionHasNoReply(t *testing.T) {
	for _, test := range []struct {
		name                    string
		isCompleted, sendsSpace bool
	}{
		{name: "no reply", isCompleted: true},
		{name: "broken reply", isCompleted: true, sendsSpace: true},
		{name: "not completed", sendsSpace: true},
	} {
		b, store := openFakeBucket(t)
		b.objects["name"] = []byte("an earlier backup")
		b.interfere = func(w http.ResponseWriter, r *http.Request, name string) bool {
			if r.Method != http.MethodPost || !r.URL.Query().Has("uploadId") || b.upload == nil {
				return false
			}
			if test.isCompleted {
				b.complete(name)
			}
			if test.sendsSpace {
				_, _ = droppingWriter{w, 1}.Write([]byte(" "))
			}
			panic(http.ErrAbortHandler)
		}
		if err := publishParts(t, store, "name"); (err == nil) != test.isCompleted {
			t.Errorf("%s: got %v", test.name, err)
		}
		wantFiles(t, store, "name")
	}
}

func TestEveryRequestOutlastsThrottling(t *testing.T) {
	b, store := openFakeBucket(t)
	rejections := 0
	b.interfere = func(w http.ResponseWriter, _ *http.Request, _ string) bool {
		rejections = (rejections + 1) % (maxAttempts + 2)
		if rejections > 0 {
			sendS3Error(w, http.StatusServiceUnavailable, "SlowDown")
		}
		return rejections > 0
	}
	ctx := t.Context()
	must(t, publishParts(t, store, "large"))
	must(t, saveManifest(ctx, store, "small", Manifest{}))
	_, err := store.size(ctx, "large")
	must(t, errors.Join(err, store.remove(ctx, "large"), store.abortUploads(ctx, "", func(string) bool { return true })))
	wantFiles(t, store, manifestName("small"))
}

func TestOnlyThrottledRequestsAreRetriedForAMinute(t *testing.T) {
	for want, errs := range map[time.Duration][]error{
		time.Minute: {
			minio.ErrorResponse{StatusCode: http.StatusServiceUnavailable},
			minio.ErrorResponse{StatusCode: http.StatusTooManyRequests},
			minio.ErrorResponse{StatusCode: http.StatusOK, Code: "SlowDown"},
		},
		time.Second: {nil, io.EOF, minio.ErrorResponse{StatusCode: http.StatusForbidden}},
	} {
		for _, failure := range errs {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				_, err := retryThrottled(func() (any, error) {
					time.Sleep(time.Second)
					return nil, failure
				})
				if got := time.Since(start); got != want || (err == nil) != (failure == nil) {
					t.Errorf("%#v: got %v after %v, want %v", failure, err, got, want)
				}
			})
		}
	}
}

// This test sends no request. With a region, the S3 client signs a URL by itself.
func TestAnExplicitAmazonEndpointIsKept(t *testing.T) {
	useStaticKeys(t)
	for _, test := range []struct{ bucket, host, region, want string }{
		{"bucket", "s3.eu-west-1.amazonaws.com", "eu-west-1", "bucket.s3.eu-west-1.amazonaws.com"},
		{"a.bucket", "s3.eu-west-1.amazonaws.com", "eu-west-1", "s3.eu-west-1.amazonaws.com"},
		{"bucket", "s3.xx-new-1.amazonaws.com", "xx-new-1", "bucket.s3.xx-new-1.amazonaws.com"},
		{"bucket", "s3.dualstack.eu-west-1.amazonaws.com", "eu-west-1", "bucket.s3.dualstack.eu-west-1.amazonaws.com"},
		{"a.bucket", "s3.dualstack.eu-west-1.amazonaws.com", "eu-west-1", "s3.dualstack.eu-west-1.amazonaws.com"},
		{"bucket", "s3.amazonaws.com", "eu-west-1", "bucket.s3.eu-west-1.amazonaws.com"},
	} {
		query := url.Values{"endpoint": {"https://" + test.host}, "region": {test.region}}
		b, err := openBucket(t.Context(), "s3://"+test.bucket+"?"+query.Encode(), Options{})
		must(t, err)
		signed, err := b.core.PresignedGetObject(t.Context(), test.bucket, "name", time.Minute, nil)
		if err != nil || signed.Host != test.want {
			t.Errorf("%+v: got %v, %v", test, signed, err)
		}
	}
}
