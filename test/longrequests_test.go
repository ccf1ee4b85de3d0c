//go:build e2e

package test

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// TestLongRequestsContinueWhenTheirNodeIsKilled kills the first node, to which the client sends its
// requests, in the middle of each call that takes several requests.
func TestLongRequestsContinueWhenTheirNodeIsKilled(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--keys", "any"}})
	c.Start()
	const folders, keysEach = 50, 80
	var names, keys []string
	for f := range folders {
		names = append(names, fmt.Sprintf("user/%02d/", f))
		for k := range keysEach {
			keys = append(keys, fmt.Sprintf("%s%03d", names[f], k))
		}
	}
	putInOneCall(t, c, keys)
	c.Node(0).Start()
	c.AwaitMembers(time.Minute)

	var listed []string
	for page, err := range clientOf(t, c, 0).Pages(t.Context(), client.Span{Prefix: "user/", Delimiter: "/", Limit: 4}, client.Default) {
		must(t, err)
		if len(listed) == 0 {
			c.Node(0).Kill()
		}
		listed = append(listed, page.Folders...)
	}
	if diff := cmp.Diff(names, listed); diff != "" {
		t.Errorf("folders (-want +got):\n%s", diff)
	}
	c.Node(0).Start()
	c.AwaitMembers(time.Minute)

	deleteInOneCall(t, c, keys)
}

// putInOneCall puts all keys in one call, and checks their values.
func putInOneCall(t *testing.T, c *cluster.Cluster, keys []string) {
	t.Helper()
	var puts, gets []client.Operation
	for _, key := range keys {
		puts = append(puts, client.Operation{Method: http.MethodPut, Key: key, Value: client.Value{Data: fmt.Appendf(nil, "%300s", key)}})
		gets = append(gets, client.Operation{Key: key})
	}
	api := clientOf(t, c, 0)
	killFirstDuring(t, c, func() error {
		results, _ := api.Batch(t.Context(), puts) // each result has its error
		var unknown []client.Operation
		for i, r := range results {
			if errors.Is(r.Err, client.ErrMaybeExecuted) {
				unknown = append(unknown, puts[i])
			} else if r.Err != nil || r.Receipt.ETag == "" || r.Receipt.Acks < 2 {
				return fmt.Errorf("%s: got %+v", keys[i], r)
			}
		}
		if len(unknown) > client.MaxBatch {
			return fmt.Errorf("%d operations have an unknown outcome, want at most those of one request", len(unknown))
		}
		_, err := api.Batch(t.Context(), unknown)
		return err
	}, keys[len(keys)/5], http.StatusOK, func() {})
	results, err := api.Batch(t.Context(), gets)
	must(t, err)
	for i, r := range results {
		if string(r.Value.Data) != fmt.Sprintf("%300s", keys[i]) {
			t.Fatalf("%s: got %q", keys[i], r.Value.Data)
		}
	}
}

// deleteInOneCall deletes all keys by their prefix. The last one is written again meanwhile, so
// that it stays.
func deleteInOneCall(t *testing.T, c *cluster.Cluster, keys []string) {
	t.Helper()
	api, other, last := clientOf(t, c, 0), clientOf(t, c, 2), keys[len(keys)-1]
	killFirstDuring(t, c, func() error {
		_, err := api.DeletePrefix(t.Context(), client.PrefixDeletion{Prefix: "user/"})
		return err
	}, keys[len(keys)/50], http.StatusNotFound, func() {
		_, err := other.Put(t.Context(), last, client.Value{}, client.Default)
		must(t, err)
	})
	var remaining []string
	for page, err := range other.Pages(t.Context(), client.Span{}, client.Default) {
		must(t, err)
		for _, key := range page.Keys {
			remaining = append(remaining, key.Key)
		}
	}
	if diff := cmp.Diff([]string{last}, remaining); diff != "" {
		t.Errorf("keys after the deletion (-want +got):\n%s", diff)
	}
}

// killFirstDuring kills the first node once the second returns status for key. It then calls
// meanwhile, while call fails over to other nodes. It fails the test if call returns an error.
func killFirstDuring(t *testing.T, c *cluster.Cluster, call func() error, key string, status int, meanwhile func()) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- call() }()
	for hasReturned := false; c.Node(1).Get(key).Status != status; hasReturned = len(done) > 0 {
		if hasReturned {
			t.Fatalf("the call returned %v, but %s does not have status %d", <-done, key, status)
		}
		time.Sleep(time.Millisecond)
	}
	c.Node(0).Kill()
	meanwhile()
	must(t, <-done)
}
