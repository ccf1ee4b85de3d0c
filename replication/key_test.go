package replication_test

import (
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

// spelled returns the URL encoding of text in a key. It is based on the query escaping of net/url,
// but also leaves characters such as colons unescaped.
func spelled(text string) string {
	return strings.NewReplacer("+", "%20", "%3A", ":", "%40", "@", "%2F", "/").Replace(url.QueryEscape(text))
}

// checkKey compares ValidKey with a slow reference: a key equals the encoding of its decoded text,
// and has no segment that a proxy could remove.
func checkKey(t rapid.TB, key string) {
	t.Helper()
	text, err := url.PathUnescape(key)
	want := err == nil && spelled(text) == key && path.Clean("/"+key) == "/"+key && key != "-" && len(key) <= 255 && key != ""
	if got := replication.ValidKey(key); (got == nil) != want {
		t.Errorf("key %q: got %v, want that it is one: %t", key, got, want)
	}
}

func TestKeysHaveOneCanonicalEncoding(t *testing.T) {
	for b := range 256 {
		checkKey(t, spelled("a"+string([]byte{byte(b)})+"b"))
		checkKey(t, "a"+string([]byte{byte(b)})+"b")
	}
	key := rapid.OneOf(rapid.StringMatching(`([-aB0._~:@/+ ]|%[0-9A-Fa-f]{2}|%){0,9}`), rapid.Map(rapid.String(), spelled),
		rapid.StringMatching(`[a/]{253,257}`))
	rapid.Check(t, func(t *rapid.T) { checkKey(t, key.Draw(t, "key")) })
}

func FuzzValidKey(f *testing.F) {
	for _, key := range []string{"foo", "user/1", "%C3%B6", "a/../b", "-/lost/cart"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) { checkKey(t, key) })
}

// Every prefix of a valid key is a valid prefix, unless it ends within an escape sequence.
func TestSpanAcceptsEveryPrefixOfAValidKey(t *testing.T) {
	for _, key := range []string{"user/ann@example.com", "a.b/..c/.d", "-/lost/cart", "--a", strings.Repeat("a/", 127) + "b"} {
		for i := range len(key) + 1 {
			if err := (replication.Span{Prefix: key[:i], After: key[:i], Limit: 1}).Valid(); err != nil {
				t.Errorf("%q: %v", key[:i], err)
			}
		}
	}
	for _, prefix := range []string{"/", "a//", "a/../", "a b", "%41", "%c3"} {
		if err := (replication.Span{Prefix: prefix, Limit: 1}).Valid(); err == nil {
			t.Errorf("%q begins no key", prefix)
		}
	}
}

// Internal keys are replicated but never delivered, whether a watch shares steps with others,
// resumes from a marker or starts with a reset.
func TestInternalKeysAreReplicatedButHidden(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		defer cl.close()
		a, b := cl["a"], cl["b"]
		put := func(keys ...string) {
			t.Helper()
			for _, key := range keys {
				a.mustPut(t, key, "v", replication.LevelAll)
			}
		}
		put("foo")
		inStep := watching(t, b, "", nil)
		marker := b.store.Seen()
		put("--", "-/own/1", "-/own/2", "-a", "foo")
		inStep.rest()
		later, fromNothing := watching(t, b, "", marker), watching(t, b, "", new(seen.Set))
		later.rest()
		fromNothing.rest()
		want := []string{"--", "-a", "foo"}
		for how, w := range map[string]*watcher{"in step": inStep, "from a marker": later, "from nothing": fromNothing} {
			if slices.Sort(w.told); !slices.Equal(w.told, want) {
				t.Errorf("%s: told %q, want %q", how, w.told, want)
			}
			w.Close()
		}
		for prefix, want := range map[string]string{"": "-- -a foo", "-": "-- -a", "-/": "-/own/1 -/own/2", "-/own/2": "-/own/2"} {
			page, _, err := b.List(t.Context(), replication.Span{Prefix: prefix, Limit: 10}, replication.LevelAll)
			var got []string
			for _, e := range page.Keys {
				got = append(got, e.Key)
			}
			if err != nil || strings.Join(got, " ") != want {
				t.Errorf("list of %q: got %q, %v, want %s", prefix, got, err, want)
			}
		}
		if a.store.Len() != 3 || a.store.Digest() != b.store.Digest() {
			t.Errorf("got %d keys, and the digests are %x and %x", a.store.Len(), a.store.Digest(), b.store.Digest())
		}
	})
}
