package page

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/internal/database/longname"
)

func TestResolveSearch(t *testing.T) {
	keys := []string{"3/nested/key", "3/3/twice", "3/shop:cart", "config/web/theme", "config/web/contact", "J%C3%B6/a%20b"}
	hasKeys := func(prefix string) bool {
		return slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, prefix) })
	}
	for _, row := range []struct {
		typed       string
		database    int
		scope, want string
	}{
		{"nested/key", 3, "", "3/nested/key"},
		{"3/nested/key", 3, "", "3/nested/key"},
		{"3/nested/key", allKeys, "", "3/nested/key"},
		{"3/twice", 3, "", "3/3/twice"},
		{"config", 3, "", "3/config"},
		{"3/nested", 3, "3/", "3/nested"},
		{"nested", allKeys, "3/", "3/nested"},
		{"cart", 3, "3/shop:", "3/shop:cart"},
		{"shop:cart", 3, "3/shop:", "3/shop:cart"},
		{"nested", 3, "3/shop:", "3/shop:nested"},
		{"cart", 4, "3/shop:", "4/cart"},
		{"theme", allKeys, "config/web/", "config/web/theme"},
		{"con", allKeys, "config/web/", "config/web/con"},
		{"config", allKeys, "config/web/", "config"},
		{"config/web/none", allKeys, "config/web/", "config/web/none"},
		{"a b", allKeys, "J%C3%B6/", "J%C3%B6/a%20b"},
	} {
		if got := resolveSearch(row.typed, row.database, row.scope, hasKeys); got != row.want {
			t.Errorf("%+v: got %q", row, got)
		}
	}
}

func TestStoredPrefixCoversEveryKeyWithThatName(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		part := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "long:", "ö", "😀", " x", "/b", "//c"}), 0, 150)
		typed := "3/a" + strings.Join(part.Draw(t, "typed"), "")
		key := longname.KeyOf(typed + strings.Join(part.Draw(t, "rest"), ""))
		if stored := storedPrefix(joinPrefix("", typed, func(string) bool { return false })); !isKeyPrefix(stored) || !strings.HasPrefix(key, stored) {
			t.Fatalf("the key %s does not start with %s", key, stored)
		}
	})
}
