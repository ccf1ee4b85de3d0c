package backupstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/backup"
)

func serve(t *testing.T, handler http.HandlerFunc) (url string) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func useStaticKeys(t *testing.T) {
	isolateCredentials(t)
	t.Setenv("AWS_ACCESS_KEY_ID", "static")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
}

func openAt(t *testing.T, endpoint string, options Options) Store {
	store, err := Open(t.Context(), "s3://bucket/prefix?region=test&endpoint="+endpoint, options)
	must(t, err)
	t.Cleanup(store.Close)
	return store
}

func TestUploadsHaveAnMD5AndNeedNoCopy(t *testing.T) {
	useStaticKeys(t)
	var puts atomic.Int32
	store := openAt(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		sum := md5.Sum(body)
		switch {
		case r.URL.Path != "/bucket/prefix/name":
			t.Errorf("unexpected request %s %s", r.Method, r.URL)
		case r.Method == http.MethodPost:
			fmt.Fprint(w, "<Result><Bucket>bucket</Bucket><UploadId>1</UploadId></Result>")
		case r.Header.Get("Content-MD5") == base64.StdEncoding.EncodeToString(sum[:]):
			puts.Add(1)
		}
	}), Options{})
	for _, size := range []int{1, partSize + 1} {
		file, err := store.create(t.Context(), "name")
		must(t, err)
		_, err = file.Write(make([]byte, size))
		must(t, errors.Join(err, file.commit()))
	}
	if puts.Load() != 3 {
		t.Errorf("got %d requests with the right Content-MD5, want 3", puts.Load())
	}
}

// droppingWriter aborts a response after limit bytes of its body.
type droppingWriter struct {
	http.ResponseWriter
	limit int
}

func (w droppingWriter) Write(p []byte) (int, error) {
	_, _ = w.ResponseWriter.Write(p[:min(len(p), w.limit)])
	w.ResponseWriter.(http.Flusher).Flush()
	panic(http.ErrAbortHandler)
}

func TestDroppedDownloadsResume(t *testing.T) {
	useStaticKeys(t)
	data := backupOf(t, "a", "b")
	for _, fault := range []string{"", "replaced", "requested range", "unexpected EOF"} {
		store := openAt(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
			limit := 40
			w.Header().Set("ETag", `"first"`)
			switch {
			case r.Header.Get("Range") == "":
			case fault == "replaced":
				w.Header().Set("ETag", `"second"`)
			case fault == "requested range":
				r.Header.Del("Range")
			case fault == "unexpected EOF":
				limit = 0
			}
			http.ServeContent(droppingWriter{w, limit}, r, "", someTime, bytes.NewReader(data))
		}), Options{})
		stored, _, err := store.Open(t.Context(), "name")
		must(t, err)
		_, _, err = backup.Verify(stored)
		must(t, stored.Close())
		if fault == "" {
			must(t, err)
		} else if err == nil || errors.Is(err, backup.ErrDamaged) || !strings.Contains(err.Error(), fault) {
			t.Errorf("got %v, want a download error with %q", err, fault)
		}
	}
}

func TestRequestsToASilentServerEnd(t *testing.T) {
	useStaticKeys(t)
	endpoint := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	})
	if _, err := openAt(t, endpoint, Options{IdleTimeout: 50 * time.Millisecond}).List(t.Context(), ""); err == nil {
		t.Error("the listing did not time out")
	}
	store := openAt(t, endpoint, Options{IdleTimeout: time.Hour})
	second := func(_ any, err error) error { return err }
	for i, request := range []func(context.Context) error{
		func(ctx context.Context) error { return second(store.List(ctx, "")) },
		func(ctx context.Context) error { return second(store.size(ctx, "name")) },
		func(ctx context.Context) error { return new(Entry).check(ctx, store) },
		func(ctx context.Context) error { return saveManifest(ctx, store, "name", Manifest{}) },
		func(ctx context.Context) error { return store.remove(ctx, "name") },
		func(ctx context.Context) error { return store.abortUploads(ctx, "", nil) },
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		if request(ctx) == nil {
			t.Errorf("request %d succeeded after it was cancelled", i)
		}
		cancel()
	}
}

// This test sends no request, so that a regression cannot reach the default endpoint.
func TestProfileSelectsEndpointAndRegion(t *testing.T) {
	const endpoint = "http://127.0.0.1:1"
	for _, config := range []string{
		"[profile other]\nregion = north\nendpoint_url = " + endpoint,
		"\uFEFF[profile other]\r\nregion=north\r\ns3 =\r\n  endpoint_url = " + endpoint + "\r\n",
		"[profile other]\nregion = north\nservices = own\nendpoint_url = http://127.0.0.1:2\n" +
			"[services own]\ns3 =\n  endpoint_url = " + endpoint + "\nsqs =\n  endpoint_url = http://127.0.0.1:3\n",
	} {
		useStaticKeys(t)
		t.Setenv("AWS_PROFILE", "other")
		must(t, os.WriteFile(os.Getenv("AWS_CONFIG_FILE"), []byte(config), 0o600))
		b, err := openBucket(t.Context(), "s3://bucket", Options{})
		must(t, err)
		if got := b.core.EndpointURL().String(); got != endpoint || b.region != "north" {
			t.Errorf("%q: got %s in region %q", config, got, b.region)
		}
		if got := Canonical("s3://bucket/a/?region=x"); got != "s3://bucket/a?endpoint="+endpoint {
			t.Errorf("got the canonical form %s", got)
		}
	}
}

func TestRolesAreUsedOnlyOnRequest(t *testing.T) {
	const expiry = "2100-01-01T00:00:00Z"
	var requests atomic.Int32
	roles := serve(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch name := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]; {
		case r.Method == http.MethodPost:
			fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
				<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>web</AccessKeyId>
				<SecretAccessKey>x</SecretAccessKey><Expiration>%s</Expiration></Credentials>
				</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, expiry)
		case name == "" || name == "token":
			fmt.Fprint(w, "instance")
		default:
			fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"x","Expiration":%q}`, name, expiry)
		}
	})
	for _, kind := range []string{"instance", "pod", "web"} {
		token := isolateCredentials(t) + ".token"
		must(t, os.WriteFile(token, []byte("token"), 0o600))
		t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", roles)
		t.Setenv("AWS_ENDPOINT_URL_STS", roles)
		switch kind {
		case "pod":
			t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", roles+"/pod")
			t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token)
		case "web":
			t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", token)
		}
		endpoint := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("Authorization"); !strings.Contains(got, "Credential="+kind+"/") {
				t.Errorf("%s role: the request has the signature %q", kind, got)
			}
			w.WriteHeader(http.StatusNoContent)
		})
		requests.Store(0)
		if _, err := Open(t.Context(), "s3://bucket?endpoint="+endpoint, Options{}); err == nil || requests.Load() > 0 {
			t.Errorf("%s role without the option: got %v after %d requests", kind, err, requests.Load())
		}
		must(t, openAt(t, endpoint+"&credentials=role", Options{}).remove(t.Context(), "name"))
	}
}

func TestPrivateCertificateAuthority(t *testing.T) {
	useStaticKeys(t)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNoContent)
	}))
	defer server.Close()
	err := openAt(t, server.URL, Options{}).remove(t.Context(), "name")
	if err == nil || !strings.Contains(err.Error(), "AWS_CA_BUNDLE") {
		t.Errorf("got %v, want advice on the certificate", err)
	}
	file := t.TempDir() + "/ca.pem"
	certificate := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	must(t, os.WriteFile(file, []byte(certificate+inUTF16(certificate)), 0o600))
	_, err = Open(t.Context(), "s3://bucket?endpoint="+server.URL, Options{CAFile: file})
	if err == nil || !strings.Contains(err.Error(), "mixes encodings") {
		t.Errorf("a bundle in two encodings: got %v, want the cause", err)
	}
	must(t, os.WriteFile(file, []byte(certificate), 0o600))
	must(t, openAt(t, server.URL, Options{CAFile: file}).remove(t.Context(), "name"))
	t.Setenv("AWS_CA_BUNDLE", file)
	must(t, openAt(t, server.URL, Options{}).remove(t.Context(), "name"))
}
