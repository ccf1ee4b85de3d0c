package redisimport

import (
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/redis"
)

// Patterns selects the names that match any of its elements, or all names if it has none.
type Patterns []pattern

type pattern struct {
	text  string
	match func(name []byte) bool
}

// CompilePatterns parses patterns with the syntax of KEYS.
func CompilePatterns(texts []string) (patterns Patterns) {
	for _, text := range texts {
		patterns = append(patterns, pattern{text, redis.CompileKeyPattern(text)})
	}
	return patterns
}

func (all Patterns) any(f func(pattern) bool) bool {
	return len(all) == 0 || slices.ContainsFunc(all, f)
}

// Match reports whether name is selected.
func (all Patterns) Match(name string) bool {
	return all.any(func(p pattern) bool { return p.match([]byte(name)) })
}

// MayMatch is like Match for a name that a node has listed. For a shortened name, it reports whether the
// whole name may be selected.
func (all Patterns) MayMatch(name string) bool {
	kept, _, isShortened := client.CutShortened(name)
	return all.Match(name) || isShortened && all.any(func(p pattern) bool {
		end := strings.IndexAny(p.text+"*", `*?[\`)
		return strings.HasPrefix(kept, p.text[:end]) || strings.HasPrefix(p.text[:end], kept)
	})
}

// mustMatch is like MayMatch, but reports whether the whole name is certainly selected.
func (all Patterns) mustMatch(name string) bool {
	kept, _, isShortened := client.CutShortened(name)
	return all.any(func(p pattern) bool {
		// A pattern that ends in a wildcard and matches a text also matches all its continuations.
		isOpen := strings.HasSuffix(p.text, "*") && p.match([]byte(kept+"\x00"))
		return p.match([]byte(kept)) && (!isShortened || isOpen)
	})
}
