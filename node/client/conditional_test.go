package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func answerProblem(w http.ResponseWriter, status int, code string) {
	problem(w, status, `{"type":"urn:snakes:error:`+code+`"}`)
}

func TestConditionsBecomeHTTPHeaders(t *testing.T) {
	var got http.Header
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		got = r.Header
		accept(w, r)
	}))
	for _, row := range []struct {
		condition        client.Condition
		match, noneMatch string
	}{
		{client.Condition{}, "", ""},
		{client.Condition{ETag: `"1.2"`}, `"1.2"`, ""},
		{client.Condition{ETag: "1.2"}, `"1.2"`, ""},
		{client.Condition{ETag: "*"}, "*", ""},
		{client.Condition{Absent: true}, "", "*"},
	} {
		_, put := c.PutIf(t.Context(), "k", client.Value{}, row.condition, client.Default)
		match, noneMatch := got.Get("If-Match"), got.Get("If-None-Match")
		_, deleted := c.DeleteIf(t.Context(), "k", row.condition, client.Default)
		if put != nil || deleted != nil || match != row.match || noneMatch != row.noneMatch || got.Get("If-Match") != match || got.Get("If-None-Match") != noneMatch {
			t.Errorf("%+v: got %v, %v with %q and %q, and %v", row.condition, put, deleted, match, noneMatch, got)
		}
	}
}

func TestUpdateLosesNothing(t *testing.T) {
	var mu sync.Mutex // guards the two below
	value, version := "", 0
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		tag := fmt.Sprintf("%q", fmt.Sprint(version))
		switch {
		case r.Method == http.MethodGet && version == 0:
			answerProblem(w, http.StatusNotFound, "not-found")
		case r.Method == http.MethodGet:
			w.Header().Set("ETag", tag)
			fmt.Fprint(w, value)
		case version == 0 && r.Header.Get("If-None-Match") == "*", version > 0 && r.Header.Get("If-Match") == tag:
			value, version = string(body), version+1
			w.WriteHeader(http.StatusCreated)
		default:
			answerProblem(w, http.StatusPreconditionFailed, "precondition-failed")
		}
	})
	const clients, times = 8, 20
	var running sync.WaitGroup
	for range clients {
		running.Go(func() {
			c := newClient(t, url)
			for range times {
				_, err := c.Update(context.Background(), "k", func(old *client.Value) (client.Value, error) {
					count := 0
					if old != nil {
						fmt.Sscan(string(old.Data), &count)
					}
					return client.Value{Data: fmt.Append(nil, count+1)}, nil
				})
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	running.Wait()
	if want := fmt.Sprint(clients * times); value != want {
		t.Errorf("got %s, want %s", value, want)
	}
	why := errors.New("no")
	if _, err := newClient(t, url).Update(t.Context(), "k", func(*client.Value) (client.Value, error) { return client.Value{}, why }); !errors.Is(err, why) {
		t.Errorf("an update that is called off: got %v", err)
	}
}
