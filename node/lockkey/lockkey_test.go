package lockkey

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/service/lockstate"
	_ "github.com/protocol7/snakes/test/support/seed"
)

const (
	holder    = `{"id":"A","host":"h","pid":1,"since":"2026-01-01T00:00:00+01:00","ttl":"15s","renewals":0}`
	held      = `{"token":1767225600000000,"holder":` + holder + "}\n"
	terraform = `{"ID":"5c1f","Operation":"OperationTypeApply","Who":"ann@host"}`
)

var values = []struct {
	key, contentType, value string
	want                    bool
}{
	{"a", ContentType, held, true},
	{"0/a", ContentType, held, true},
	{"a", ContentType, `{"token":1767225600000000}` + "\n", true},
	{"a", ContentType, `{"token":7,"holder":` + holder + "}\n", true}, // from a machine whose clock shows 1970
	{"a", ContentType, `{"places":[{"token":1767225600000000},{"token":1767225600000001}]}` + "\n", true},
	{"a", ContentType, `{"awaited":true,"places":[{"token":7},{"token":8,"holder":` + holder + "}]}\n", true},
	{"state.lock", ContentType, terraform, true},
	{"state.lock", ContentType, `{"ID":"5c1f"}`, true},

	{"a", "text/plain", held, false},
	{"a", "", held, false},
	{"a", ContentType, "", false},
	{"a", ContentType, "{}\n", false},
	{"a", ContentType, `{"token":1767225600000000}`, false},
	{"a", ContentType, `{"token": 1767225600000000}` + "\n", false},
	{"a", ContentType, `{"token":482913}` + "\n", false},
	{"a", ContentType, `{"token":482913,"awaited":true}` + "\n", false},
	{"a", ContentType, `{"token":"1767225600000000"}` + "\n", false},
	{"a", ContentType, `{"token":1767225600000000,"user":"ann"}` + "\n", false},
	{"a", ContentType, `{"token":7,"holder":{"id":"ann","ttl":"1h0m0s"}}` + "\n", false},
	{"a", ContentType, `{"places":[{"token":1},{"token":2}]}` + "\n", false},
	{"state", ContentType, terraform, false},
	{"state.lock", "text/plain", terraform, false},
	{"flake.lock", ContentType, `{"id":"5c1f"}`, false},
	{"flake.lock", ContentType, `{"ID":7}`, false},
	{"flake.lock", ContentType, `{"ID":""}`, false},
	{"flake.lock", ContentType, `{"node":{"ID":"5c1f"}}`, false},
	{"flake.lock", ContentType, `["ID"]`, false},
}

func TestIsLock(t *testing.T) {
	for _, row := range values {
		if got := IsLock(row.key, row.contentType, []byte(row.value)); got != row.want {
			t.Errorf("IsLock(%q, %q, %q) = %v, want %v", row.key, row.contentType, row.value, got, row.want)
		}
	}
}

func TestIsLockAcceptsEveryEncodedState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := lockstate.New(rapid.IntRange(1, 4).Draw(t, "holders"))
		h := lockstate.Holder{
			ID:      rapid.StringN(1, -1, -1).Draw(t, "id"),
			Host:    rapid.String().Draw(t, "host"),
			Purpose: string(rapid.SliceOf(rapid.Byte()).Draw(t, "purpose")), // a file name need not be UTF-8
			TTL:     lockstate.Duration(rapid.Int64Range(1, int64(24*time.Hour)).Draw(t, "ttl")),
		}
		for _, p := range s.AllPlaces() {
			if rapid.Bool().Draw(t, "isHeld") {
				s.Grant(p, h)
			}
		}
		s.Awaited = rapid.Bool().Draw(t, "awaited")
		s.Waiting = slices.Repeat([]lockstate.Holder{h}, rapid.IntRange(0, 2).Draw(t, "waiters"))
		if value, err := s.Encode(); err != nil || !IsLock("a", ContentType, value) {
			t.Fatalf("%s is not recognized; error %v", value, err)
		}
	})
}

func FuzzIsLock(f *testing.F) {
	for _, row := range values {
		f.Add([]byte(row.value))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		if _, err := lockstate.Parse(value); err != nil && IsLock("a", ContentType, value) {
			t.Errorf("%q is recognized, but clients reject it: %v", value, err)
		}
	})
}
