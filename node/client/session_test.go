package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/client"
)

func TestSessionSendsTheNewestETagOfAKey(t *testing.T) {
	var etag, seen string
	status := http.StatusOK
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		seen = r.URL.Query().Get("seen")
		switch {
		case r.Method == http.MethodPut:
			w.Header().Set("ETag", etag)
			w.WriteHeader(http.StatusCreated)
		case status != http.StatusOK:
			answerProblem(w, status, "precondition-failed")
		case r.URL.Path == "/-/keys":
			fmt.Fprint(w, "{}")
		default:
			w.Header().Set("ETag", etag)
		}
	})
	c := newClient(t, url)
	s := c.Session(`"5.0.1.1"`)
	put := func(key, as string) {
		t.Helper()
		etag = as
		if _, err := s.Put(t.Context(), key, client.Value{}, client.One); err != nil {
			t.Fatal(err)
		}
	}
	want := func(c *client.Client, key, as, want string) {
		t.Helper()
		etag = as
		if _, _, err := c.Get(t.Context(), key, client.One); err != nil || seen != want {
			t.Errorf("get %s: named %q, %v; want %q", key, seen, err, want)
		}
	}
	want(s, "foo", "", `"5.0.1.1"`)
	put("foo", `"9.0.1.2"`)
	put("bar", `"a.0.1.3"`)
	want(s, "foo", `"10.0.2.1"`, `"5.0.1.1","9.0.1.2"`)
	put("foo", `"f.0.1.4"`) // the response arrived out of order
	want(s, "foo", `"10.0.2.1"`, `"5.0.1.1","10.0.2.1"`)
	want(s, "bar", `"a.0.1.3"`, `"5.0.1.1","a.0.1.3"`)
	want(c, "foo", `"10.0.2.1"`, "")
	if _, err := s.Keys(t.Context(), client.Span{Seen: "f.0.1.4"}, client.One); err != nil || seen != `"5.0.1.1",f.0.1.4` {
		t.Errorf("list: named %q, %v", seen, err)
	}

	status = http.StatusPreconditionFailed
	if _, _, err := s.Get(t.Context(), "foo", client.One); !errors.Is(err, client.ErrPrecondition) {
		t.Errorf("what is lost: got %v, want ErrPrecondition", err)
	}
	status = http.StatusOK
	want(s, "foo", `"3.0.3.1"`, "")
	want(s, "bar", `"a.0.1.3"`, `"a.0.1.3"`)
}

func TestSessionRemembersTheETagOfADelete(t *testing.T) {
	answer, seen := "", ""
	s := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		seen = r.URL.Query().Get("seen")
		w.Header().Set("ETag", answer)
		if answer == `"9.0.1.2"` {
			answerProblem(w, http.StatusNotFound, "not-found")
		}
	})).Session()
	for _, row := range []struct{ answer, seen string }{{`"5.0.1.1"`, ""}, {`"9.0.1.2"`, `"5.0.1.1"`}, {"", `"9.0.1.2"`}} {
		answer = row.answer
		if _, _, err := s.Get(t.Context(), "foo", client.One); err != nil && !errors.Is(err, client.ErrNotFound) || seen != row.seen {
			t.Errorf("got %v, and the session named %q, want %q", err, seen, row.seen)
		}
	}
}

func TestSessionBatchReadsItsOwnWrites(t *testing.T) {
	s, requests := new(batchServer), 0
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		requests++
		s.ServeHTTP(w, r)
	}))
	put, get := client.Operation{Method: "PUT", Key: "a"}, client.Operation{Key: "a", Level: client.One}
	operations := []client.Operation{get, put, {Key: "b"}, get, get, put}
	if _, err := c.Session().Batch(t.Context(), operations); err != nil || requests != 2 {
		t.Errorf("got %v after %d requests, want 2", err, requests)
	}
	const write, named = `{"put":"a","value":""}`, `{"get":"a","r":"one","seen":"\"1.0.1.1\""}`
	if diff := cmp.Diff([]string{`{"get":"a","r":"one"}`, write, `{"get":"b"}`, named, named, write}, s.got); diff != "" {
		t.Errorf("what was sent (-want +got):\n%s", diff)
	}
	if _, err := c.Batch(t.Context(), operations); err != nil || requests != 3 {
		t.Errorf("without a session: got %v after %d requests, want 1", err, requests-2)
	}
	get.Level = client.Quorum // finds the write without an ETag
	if _, err := c.Session().Batch(t.Context(), []client.Operation{put, get}); err != nil || requests != 4 {
		t.Errorf("at levels that meet: got %v after %d requests, want 1", err, requests-3)
	}
}
