package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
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
