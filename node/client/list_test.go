package client_test

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/client"
)

func TestPagesFollowTheCursor(t *testing.T) {
	var asked []string
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.RequestURI)
		w.Header().Set("Snakes-Acks", "2/3; missing=c")
		body := `{"keys":[{"key":"a1","etag":"\"x\"","size":3}],"next":"a1"}`
		if r.URL.Query().Get("after") == "a1" {
			body = `{"keys":[],"next":"a7"}`
		} else if r.URL.Query().Get("after") == "a7" {
			body = `{"keys":[{"key":"a8","etag":"\"y\"","size":0}],"next":""}`
		}
		_, _ = w.Write([]byte(body))
	})
	c := newClient(t, url)
	var got []client.Key
	for page, err := range c.Pages(t.Context(), client.Span{Prefix: "a", Limit: 7}, client.Quorum) {
		if err != nil {
			t.Fatal(err)
		}
		if page.Receipt.Acks != 2 || len(page.Receipt.Missing) != 1 {
			t.Errorf("receipt: got %+v", page.Receipt)
		}
		got = append(got, page.Keys...)
	}
	if diff := cmp.Diff([]client.Key{{Key: "a1", ETag: `"x"`, Size: 3}, {Key: "a8", ETag: `"y"`}}, got); diff != "" {
		t.Errorf("keys (-want +got):\n%s", diff)
	}
	want := []string{
		"/-/keys?limit=7&prefix=a&r=quorum", "/-/keys?after=a1&limit=7&prefix=a&r=quorum", "/-/keys?after=a7&limit=7&prefix=a&r=quorum",
	}
	if diff := cmp.Diff(want, asked); diff != "" {
		t.Errorf("asked (-want +got):\n%s", diff)
	}
	asked = nil
	for range c.Pages(t.Context(), client.Span{}, client.Default) {
		break
	}
	if diff := cmp.Diff([]string{"/-/keys"}, asked); diff != "" {
		t.Errorf("asked for one page (-want +got):\n%s", diff)
	}
}

// A server whose cursor never advances must not make the client loop forever.
func TestPagesStopAtAnInvalidCursor(t *testing.T) {
	for _, body := range []string{`{"keys":[],"next":"a"}`, `{"keys":[],"next":"0"}`, `no json`} {
		url := serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(body)) })
		pages := 0
		var last error
		for _, err := range newClient(t, url).Pages(t.Context(), client.Span{After: "a"}, client.Default) {
			pages++
			last = err
		}
		if pages != 1 || !errors.Is(last, client.ErrNotSnakes) {
			t.Errorf("%s: got %d pages and %v, want ErrNotSnakes", body, pages, last)
		}
	}
}

func TestKeysReturnsValues(t *testing.T) {
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.RequestURI != "/-/keys?values=1" {
			t.Errorf("asked %s", r.RequestURI)
		}
		_, _ = w.Write([]byte(`{"keys":[{"key":"a","size":1,"written":"2026-11-22T12:00:00.001Z","type":"a/b","value":"v"},` +
			`{"key":"b","size":1,"type":"c/d","base64":"/w=="},{"key":"large","size":9999999}],"next":""}`))
	})
	page, err := newClient(t, url).Keys(t.Context(), client.Span{Values: true}, client.Default)
	if err != nil {
		t.Fatal(err)
	}
	want := []client.Key{
		{Key: "a", Size: 1, Written: time.Date(2026, 11, 22, 12, 0, 0, 1e6, time.UTC), Value: &client.Value{Data: []byte("v"), ContentType: "a/b"}},
		{Key: "b", Size: 1, Value: &client.Value{Data: []byte{0xff}, ContentType: "c/d"}},
		{Key: "large", Size: 9999999},
	}
	if diff := cmp.Diff(want, page.Keys); diff != "" {
		t.Errorf("keys (-want +got):\n%s", diff)
	}
}
