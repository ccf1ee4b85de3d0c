package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/test/cluster"
)

// The addresses that a stopped node knew may lead to other servers by now.
func TestKnownMembersReceiveTheTokenOnlyIfTheyAreNodes(t *testing.T) {
	var leaks atomic.Int32
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			leaks.Add(1)
		}
		http.Error(w, "log in first", http.StatusUnauthorized)
	}))
	defer other.Close()
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Snakes-Node", "b")
		if r.Header.Get("Authorization") == "Bearer the-token" {
			fmt.Fprint(w, `{"self_id":"2","self":"b"}`)
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, `{"type":"urn:snakes:error:unauthorized","status":401,"title":"Unauthorized"}`)
	}))
	defer member.Close()

	r := newRemoteCommands(program{})
	r.token = "the-token"
	views, err := r.surveyKnown(t.Context(), []string{other.URL, member.URL})
	if err != nil || len(views) != 1 || views[0].ID != "2" || leaks.Load() > 0 {
		t.Errorf("got %+v and error %v, and the other server received the token %d times", views, err, leaks.Load())
	}
	views, err = r.surveyKnown(t.Context(), []string{other.URL})
	if err == nil || len(views) != 1 || leaks.Load() > 0 {
		t.Errorf("got %+v and error %v, and the other server received the token %d times", views, err, leaks.Load())
	}
}

func TestAnotherUsersDataInTheWorkingDirectoryIsIgnored(t *testing.T) {
	t.Chdir(t.TempDir())
	store, err := disk.Open(disk.Config{Dir: "data"})
	cluster.Must(t, err)
	cluster.Must(t, store.SaveState("members", []byte(`{"1":{"n":"c","a":"10.0.0.3:9000"}}`)))
	cluster.Must(t, store.Close())
	environment := map[string]string{}
	p := program{getenv: func(name string) string { return environment[name] }}
	found := func() string { return strings.Join(p.findLocalNode(t.TempDir()).others, ",") }
	if got := found(); got != "10.0.0.3:9000" {
		t.Errorf("own directory: got %q, want the member", got)
	}
	if err := os.Chown("data", 12345, -1); err != nil {
		t.Skipf("cannot give the directory to another user: %v", err)
	}
	if got := found(); got != "" {
		t.Errorf("another user's directory: got %q, want no members", got)
	}
	environment["SUDO_UID"] = "12345"
	if got := found(); got != "10.0.0.3:9000" {
		t.Errorf("through sudo: got %q, want the member", got)
	}
}
