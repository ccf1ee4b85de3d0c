package redisimport

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/client"
	_ "github.com/protocol7/snakes/test/support/seed"
)

// A wrong answer for a shortened name would delete a key outside the pattern, or leave one out silently.
func TestAShortenedNameIsMatchedConservatively(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		parts := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "*", "?", "[a-f]", `\*`, "6"}), 1, 4)
		patterns := CompilePatterns([]string{strings.Join(parts.Draw(t, "pattern"), "")})
		ends := rapid.StringMatching(`[ab*]{0,3}`)
		name := ends.Draw(t, "start") + strings.Repeat("x", 300) + ends.Draw(t, "end")
		shortened := client.ShortenName(name)
		if matches := patterns.Match(name); matches && !patterns.MayMatch(shortened) || !matches && patterns.MustMatch(shortened) {
			t.Fatalf("the name matches: %t, but its shortened form may: %t, and must: %t",
				matches, patterns.MayMatch(shortened), patterns.MustMatch(shortened))
		}
	})
}
