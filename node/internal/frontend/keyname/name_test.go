package keyname_test

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/frontend/keyname"
	"github.com/protocol7/snakes/replication"
)

func TestNamesAreSpelledAsKeys(t *testing.T) {
	for name, want := range map[string]string{
		"user:1": "user:1", "a b/50%": "a%20b/50%25", "50%25": "50%2525", "a/-/b": "a/-/b", "...": "...", "-a": "-a", // as by EncodeKey
		"page:https://a.b": "page:https:/%01/a.b", "/apisix/routes/": "%01/apisix/routes/%01", "": "%01", "/": "%01/%01",
		"a/../b": "a/%01../b", ".": "%01.", "-": "%01-", "-/lost/a": "%01-/lost/a", "\x01": "%01%01", "\x01-/\x01-": "%01%01-/%01-",
		strings.Repeat("a", 255): strings.Repeat("a", 255),
	} {
		if got, err := keyname.EncodeName(name); got != want || err != nil {
			t.Errorf("%q: got %s, %v, want %s", name, got, err, want)
		}
	}
	for name, says := range map[string]string{
		strings.Repeat("a", 256): "has 256 bytes", strings.Repeat(" ", 86): "has 258 characters", strings.Repeat("a", 252) + "/": "has 256 characters",
	} {
		if key, err := keyname.EncodeName(name); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%.9q...: got %s, %v, want that it %s", name, key, err, says)
		}
	}
}

// Every name maps to a valid key, and every key belongs to exactly one name.
func TestNamesAndKeysAreOneToOne(t *testing.T) {
	text := rapid.OneOf(rapid.StringMatching(`(\x01|/|-|\.|%|a| ){0,7}`), rapid.Map(rapid.SliceOfN(rapid.Byte(), 0, 40), func(b []byte) string { return string(b) }))
	rapid.Check(t, func(t *rapid.T) {
		name := text.Draw(t, "name")
		key, err := keyname.EncodeName(name)
		if err != nil || replication.ValidKey(key) != nil || replication.IsInternalKey(key) {
			t.Fatalf("%q: got %s, %v, which is no key", name, key, err)
		}
		if got := keyname.DecodeName(key); got != name {
			t.Fatalf("%q: got %q back from %s", name, got, key)
		}
		plain := keyname.EncodeKey(name)
		if replication.ValidKey(plain) != nil || replication.IsInternalKey(plain) {
			return
		}
		if !strings.Contains(name, "\x01") && key != plain {
			t.Fatalf("%q: got %s, want %s", name, key, plain)
		}
		if got, err := keyname.EncodeName(keyname.DecodeName(plain)); got != plain || err != nil {
			t.Fatalf("key %s: got %s, %v back from %q", plain, got, err, keyname.DecodeName(plain))
		}
	})
}

// An encoded prefix matches exactly the keys of the names with that prefix, except for marked
// segments.
func TestAPrefixOfNamesFindsTheirKeys(t *testing.T) {
	for prefix, want := range map[string]string{"": "", "/": "%01/", "a b/": "a%20b/", "50%": "50%25", "a/.": "a/.", "a//b": "a/%01/b", "-": "-", "-/a": "%01-/a"} {
		if got, err := keyname.EncodePrefix(prefix); got != want || err != nil {
			t.Errorf("%q: got %s, %v, want %s", prefix, got, err, want)
		}
	}
	text := rapid.StringMatching(`[/%.a -]{0,6}`)
	rapid.Check(t, func(t *rapid.T) {
		prefix, name := text.Draw(t, "prefix"), text.Draw(t, "name")
		if end := prefix[strings.LastIndex(prefix, "/")+1:]; end == "." || end == ".." || prefix == "-" {
			prefix += "a"
		}
		if rapid.Bool().Draw(t, "begins alike") {
			name = prefix + name
		}
		spelled, _ := keyname.EncodePrefix(prefix)
		key, _ := keyname.EncodeName(name)
		if strings.HasPrefix(key, spelled) != strings.HasPrefix(name, prefix) {
			t.Errorf("%q begins with %q, but key %s and prefix %s do not agree", name, prefix, key, spelled)
		}
	})
}
