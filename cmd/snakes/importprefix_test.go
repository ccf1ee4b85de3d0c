package main

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
	_ "github.com/protocol7/snakes/test/support/seed"
)

// configNode is a node for the tests of import, watch --all and rollback.
type configNode struct {
	*client.Client
	t   *testing.T
	url string
}

func startConfigNode(t *testing.T) configNode {
	t.Helper()
	server := startNode(t, node.Config{Data: filepath.Join(t.TempDir(), "a"), Name: "a", MaxValue: 8 << 20})
	if got := runHere(t.Context(), nil, "status", "--wait", "ready", "--server", server); got.code != 0 {
		t.Fatalf("got %+v", got)
	}
	c, err := client.New(client.Config{Servers: []string{server}})
	cluster.Must(t, err)
	t.Cleanup(c.Close)
	return configNode{c, t, server}
}

// put may be called in any goroutine.
func (n configNode) put(key, value string) {
	if _, err := n.Put(n.t.Context(), key, client.Value{Data: []byte(value)}, client.Default); err != nil {
		n.t.Error(err)
	}
}

// contents returns the values and ETags of the keys with a prefix, by the rest of their keys.
func (n configNode) contents(prefix string) (values, etags map[string]string) {
	values, etags = make(map[string]string), make(map[string]string)
	for page, err := range n.Pages(n.t.Context(), client.Span{Prefix: prefix, Limit: client.MaxPage, Values: true}, client.Default) {
		cluster.Must(n.t, err)
		for _, key := range page.Keys {
			values[strings.TrimPrefix(key.Key, prefix)] = string(key.Value.Data)
			etags[strings.TrimPrefix(key.Key, prefix)] = key.ETag
		}
	}
	return values, etags
}

func (n configNode) expect(prefix string, want map[string]string) {
	n.t.Helper()
	if got, _ := n.contents(prefix); !maps.Equal(got, want) {
		n.t.Errorf("got %q under %s, want %q", got, prefix, want)
	}
}

// proxy returns the URL of a proxy, which forwards a request unless intercept has responded to it.
func (n configNode) proxy(intercept func(w http.ResponseWriter, r *http.Request, body string) (hasResponded bool)) string {
	target, err := url.Parse(n.url)
	cluster.Must(n.t, err)
	forward := httputil.NewSingleHostReverseProxy(target)
	transport := new(http.Transport)
	forward.Transport = transport
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if !intercept(w, r, string(body)) {
			forward.ServeHTTP(w, r)
		}
	}))
	n.t.Cleanup(transport.CloseIdleConnections)
	n.t.Cleanup(s.Close)
	return s.URL
}

// respond sends JSON as a node would, and returns true.
func respond(w http.ResponseWriter, status int, body string) bool {
	w.Header().Set("Snakes-Node", "a")
	w.Header().Set("Content-Type", "application/json")
	if status >= http.StatusBadRequest {
		w.Header().Set("Content-Type", "application/problem+json")
	}
	w.WriteHeader(status)
	_, _ = io.WriteString(w, body)
	return true
}

func syncPrefix(t *testing.T, server, prefix string, values map[string]string) result {
	var file strings.Builder
	for key, value := range values {
		fmt.Fprintf(&file, "{\"key\":%q,\"value\":%q}\n", key, value)
	}
	return runHere(t.Context(), strings.NewReader(file.String()),
		"import", "-", "--prefix", prefix, "--delete-stale", "--yes", "--server", server)
}

func TestImportMakesAPrefixEqualAndKeepsUnchangedETags(t *testing.T) {
	n := startConfigNode(t)
	files := rapid.MapOfN(rapid.StringMatching(`[ab](/[ab])?`), rapid.SampledFrom([]string{"", "1", "2"}), 1, 4)
	rapid.Check(t, func(r *rapid.T) {
		file := files.Draw(r, "file")
		old, oldETags := n.contents("app/")
		got := syncPrefix(t, n.url, "app/", file)
		values, etags := n.contents("app/")
		if got.code != 0 || !maps.Equal(values, file) {
			r.Fatalf("got %q after %+v", values, got)
		}
		for key, value := range old {
			if _, found := values[key]; found && (value == values[key]) != (oldETags[key] == etags[key]) {
				r.Errorf("%s: got %q at %s after %q at %s", key, values[key], etags[key], value, oldETags[key])
			}
		}
	})
}

func TestImportComparesSeveralPagesAndLargeValues(t *testing.T) {
	n := startConfigNode(t)
	file := map[string]string{"large": strings.Repeat("x", client.MaxBatchBytes+1)}
	for i := range client.MaxPage + 10 {
		file[fmt.Sprint("k", i)] = "1"
	}
	expect := func(want string) {
		t.Helper()
		if got := syncPrefix(t, n.url, "app/", file); got.code != 0 || !strings.Contains(got.stderr, want) {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
	expect("1011 added")
	delete(file, "k999")
	expect("0 added, 0 changed, 1010 unchanged, 1 only in the cluster\ndeleted 1 stale key")
	file["large"] = "y" + file["large"][1:]
	expect("0 added, 1 changed, 1009 unchanged, 0 only")
}

func TestImportKeepsAStaleKeyThatChangesMeanwhile(t *testing.T) {
	n := startConfigNode(t)
	n.put("app/changing", "old")
	n.put("app/stale", "old")
	server := n.proxy(func(_ http.ResponseWriter, _ *http.Request, body string) bool {
		if strings.Contains(body, `"put"`) {
			n.put("app/changing", "new")
			n.put("app/late", "new")
		}
		return false
	})
	got := syncPrefix(t, server, "app/", map[string]string{"a": "1", "b": "1"})
	if got.code != 0 || !strings.Contains(got.stderr, "app/changing is not deleted") {
		t.Errorf("got %+v", got)
	}
	n.expect("app/", map[string]string{"a": "1", "b": "1", "changing": "new", "late": "new"})
}

func TestImportDeletesNothingAfterAFailedWrite(t *testing.T) {
	n := startConfigNode(t)
	n.put("app/stale", "old")
	server := n.proxy(func(w http.ResponseWriter, _ *http.Request, body string) bool {
		return strings.Contains(body, `"put"`) && respond(w, 507, `{"type":"urn:snakes:error:disk-full"}`)
	})
	if got := syncPrefix(t, server, "app/", map[string]string{"a": "1", "b": "1"}); got.code == 0 {
		t.Errorf("got %+v, want a failure", got)
	}
	n.expect("app/", map[string]string{"stale": "old"})
}

func TestImportCompletesAFailedWriteThatOnlyTheListingShows(t *testing.T) {
	n := startConfigNode(t)
	n.put("app/b", "old")
	server := n.proxy(func(w http.ResponseWriter, r *http.Request, _ string) bool {
		return r.URL.Path == "/-/keys" && respond(w, 200,
			`{"keys":[{"key":"app/a","size":3,"value":"new"},{"key":"app/b","size":3,"value":"new"}],"next":""}`)
	})
	file := map[string]string{"a": "new", "b": "new"}
	if got := syncPrefix(t, server, "app/", file); got.code != 0 {
		t.Errorf("got %+v", got)
	}
	n.expect("app/", file)
}

func TestImportIntoAnEmptyPrefixReadsNoKeysAndWritesUnconditionally(t *testing.T) {
	n := startConfigNode(t)
	var listings atomic.Int32
	server := n.proxy(func(_ http.ResponseWriter, r *http.Request, body string) bool {
		if r.URL.Path == "/-/keys" {
			listings.Add(1)
		}
		if strings.Contains(body, `"get"`) || strings.Contains(body, `"if-`) {
			t.Errorf("got the batch %s", body)
		}
		return false
	})
	if got := syncPrefix(t, server, "app/", map[string]string{"a": "1", "b": "1"}); got.code != 0 || listings.Load() != 1 {
		t.Errorf("got %+v after %d listings, want 1", got, listings.Load())
	}
}

func TestImportWritesAllKeysThroughAProxyThatBlocksListings(t *testing.T) {
	n := startConfigNode(t)
	server := n.proxy(func(w http.ResponseWriter, r *http.Request, _ string) bool {
		if strings.HasPrefix(r.URL.Path, "/-/") {
			http.Error(w, "forbidden", http.StatusForbidden)
		}
		return strings.HasPrefix(r.URL.Path, "/-/")
	})
	if got := syncPrefix(t, server, "app/", map[string]string{"a": "1"}); got.code == 0 {
		t.Errorf("with --delete-stale: got %+v, want a failure", got)
	}
	got := runHere(t.Context(), strings.NewReader("b=1"), "import", "-", "--format", "env", "--prefix", "app/", "--server", server)
	if got.code != 0 || !strings.Contains(got.stderr, "cannot be compared") {
		t.Errorf("got %+v", got)
	}
	n.expect("app/", map[string]string{"b": "1"})
}
