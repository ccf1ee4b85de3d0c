package client_test

import (
	"net/http"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

// Picking a delete deletes the key, on the condition that its values have not changed.
func TestPickOfADeleteDeletesTheKey(t *testing.T) {
	var got *http.Request
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			_, _ = w.Write([]byte(`{"key":"k","etag":"\"3+7\"","values":[{"etag":"\"3\"","current":true,"size":1,"value":"v"},` +
				`{"etag":"\"2\"","deleted":true,"size":0,"type":"deleted","value":""}]}`))
			return
		}
		got = r
		w.WriteHeader(http.StatusNoContent)
	}))
	all, err := c.Values(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Pick(t.Context(), all, `"2"`, client.Default); err != nil || got.Method != http.MethodDelete || got.Header.Get("If-Match") != `"3+7"` {
		t.Errorf("got %v by %+v, want a DELETE on the condition that all values are those", err, got)
	}
}
