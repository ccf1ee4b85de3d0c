package client

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// The former type names must be aliases, not distinct types.
var (
	_ []Accepted      = []Begun{}
	_ []ConflictValue = []Existing{}
	_ []LogEvent      = []Happening{}
	_ []LinkProblem   = []Trouble{}
)

func TestDeprecatedErrorsMatchTheirReplacements(t *testing.T) {
	if !errors.Is(ErrLockHeld, ErrNotFree) || !errors.Is(ErrNotLock, ErrNoLock) {
		t.Error("a deprecated error does not match its replacement")
	}
}

func TestDeprecatedFunctionsStillWork(t *testing.T) {
	start := time.Unix(0, 0)
	lifetime := Lifetime{Begins: start, Ends: start.Add(4 * time.Hour)}
	for _, c := range []struct{ name, got, want string }{
		{"SpellKey", SpellKey("a b/"), "a%20b/"},
		{"SpellName", fmt.Sprint(SpellName("a b/")), "a%20b/%01<nil>"},
		{"SpellPrefix", fmt.Sprint(SpellPrefix("a b/")), "a%20b/<nil>"},
		{"NameOf", NameOf("a%20b/%01"), "a b/"},
		{"Left", fmt.Sprint(lifetime.Left(start.Add(time.Hour))), "0.75"},
		{"EndsSoon", fmt.Sprint(lifetime.EndsSoon(start), lifetime.EndsSoon(lifetime.Ends)), "false true"},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, c.got, c.want)
		}
	}
}

func TestDeprecatedLostFetchesAConflictingValue(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(nodeHeader, "a")
		fmt.Fprint(w, r.URL)
	}))
	defer server.Close()
	c, err := New(Config{Servers: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const want = "/-/conflicts/cart?etag=v1"
	if value, err := c.Lost(t.Context(), "cart", "v1"); string(value.Data) != want || err != nil {
		t.Errorf("got %q, %v; want %q", value.Data, err, want)
	}
}
