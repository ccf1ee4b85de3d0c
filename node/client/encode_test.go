package client_test

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication"
)

func TestEncodeKeyAndKeyOfEscapeText(t *testing.T) {
	for text, want := range map[string]string{
		"foo": "foo", "user/ann@example.com": "user/ann@example.com", "Jörg B.": "J%C3%B6rg%20B.", "a+b=c": "a%2Bb%3Dc", "50%": "50%25", "~a_b:c-d": "~a_b:c-d",
	} {
		if got := client.EncodeKey(text); got != want || replication.ValidKey(got) != nil {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
	for want, parts := range map[string][]string{
		"user/ann@example.com/name": {"user", "ann@example.com", "name"}, "user/AC%252FDC": {"user", "AC/DC"}, "user/%252E%252E": {"user", ".."},
		"user/100%2525": {"user", "100%"},
	} {
		if got := client.KeyOf(parts...); got != want {
			t.Errorf("%q: got %s, want %s", parts, got, want)
		}
	}
}

// Different user names never share a key, and never collide with the key of anything else.
func TestKeyOfRoundTripsThroughPartsOf(t *testing.T) {
	part := rapid.OneOf(rapid.StringMatching(`[./%2EF5a-]{1,4}`), rapid.StringN(1, 8, -1), rapid.Map(rapid.SliceOfN(rapid.Byte(), 1, 8), func(b []byte) string { return string(b) }))
	rapid.Check(t, func(t *rapid.T) {
		parts := append([]string{"user"}, rapid.SliceOfN(part, 1, 3).Draw(t, "parts")...)
		key := client.KeyOf(parts...)
		if err := replication.ValidKey(key); err != nil || strings.Count(key, "/") != len(parts)-1 {
			t.Fatalf("%q: got %s, %v", parts, key, err)
		}
		if got := client.PartsOf(key); !slices.Equal(got, parts) {
			t.Fatalf("%q: got %q back from %s", parts, got, key)
		}
	})
}

// An invalid key is never sent, because a server could interpret it as another path.
func TestInvalidKeysAreNeverSent(t *testing.T) {
	asked := ""
	c := configured(t, client.Config{HTTPClient: &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		asked = r.URL.RequestURI()
		return nil, errors.New("nobody there")
	})}})
	ctx := t.Context()
	check := func(t rapid.TB, key string) {
		valid := replication.ValidKey(key) == nil && !replication.IsInternalKey(key) || len(key) > 255 && key == strings.Repeat("a", len(key))
		for verb, call := range calls {
			asked = ""
			err := call(ctx, c, key)
			if verb != "members" && (valid && !strings.HasSuffix(asked, "/"+key) || !valid && (asked != "" || !errors.Is(err, client.ErrBadRequest))) {
				t.Errorf("%s key %q: got %v, and %q was asked for", verb, key, err, asked)
			}
		}
	}
	for _, key := range []string{
		"", "-", "-/leave", "-/members/a", "../-/leave", "a/../-/leave", "a?w=1", "a#b", "a b", "a\nb", "Jörg", "%2e%2e", "%2D/leave", "/a", "a/", "-a", "a/-/b",
		strings.Repeat("a", 256),
	} {
		check(t, key)
	}
	key := rapid.StringMatching(`([-aA0._~:@/?#+ ]|%[0-9A-Fa-f]{2}|%){0,7}`)
	rapid.Check(t, func(t *rapid.T) { check(t, key.Draw(t, "key")) })
}
