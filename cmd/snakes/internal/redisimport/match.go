package redisimport

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/glob"
)

// Patterns selects the names that match any of its elements, or all names if it has none.
type Patterns []pattern

type pattern struct {
	text  string
	match func(name []byte) bool
	// isUsed is set once Match or MayMatch has found a name for the pattern.
	isUsed *atomic.Bool
}

// CompilePatterns parses patterns with the syntax of KEYS.
func CompilePatterns(texts []string) (patterns Patterns) {
	for _, text := range texts {
		patterns = append(patterns, pattern{text, glob.Compile([]byte(text), MaxName).Match, new(atomic.Bool)})
	}
	return patterns
}

func (all Patterns) any(f func(pattern) bool) bool {
	return len(all) == 0 || slices.ContainsFunc(all, f)
}

// selects is like any, but also marks each pattern for which f is true.
func (all Patterns) selects(f func(pattern) bool) bool {
	for _, p := range all {
		if !p.isUsed.Load() && f(p) {
			p.isUsed.Store(true)
		}
	}
	return all.any(f)
}

// Warnings returns a line for each pattern that has not selected a name.
func (all Patterns) Warnings() (lines []string) {
	for _, p := range all {
		if !p.isUsed.Load() {
			lines = append(lines, fmt.Sprintf("warning: --match %q selects no key; "+
				"a pattern must match the whole name, as in 'cache:*'", p.text))
		}
	}
	return lines
}

// Match reports whether name is selected.
func (all Patterns) Match(name string) bool {
	return all.selects(func(p pattern) bool { return p.match([]byte(name)) })
}

// MayMatch is like Match for a name that a node has listed. For a shortened name, it reports whether the
// whole name may be selected.
func (all Patterns) MayMatch(name string) bool {
	kept, _, isShortened := client.CutShortened(name)
	return all.Match(name) || isShortened && all.selects(func(p pattern) bool {
		end := strings.IndexAny(p.text+"*", `*?[\`)
		return strings.HasPrefix(kept, p.text[:end]) || strings.HasPrefix(p.text[:end], kept)
	})
}

// MustMatch is like MayMatch, but reports whether the whole name is certainly selected.
func (all Patterns) MustMatch(name string) bool {
	kept, _, isShortened := client.CutShortened(name)
	return all.any(func(p pattern) bool {
		// A pattern that ends in a wildcard and matches a text also matches all its continuations.
		isOpen := strings.HasSuffix(p.text, "*") && p.match([]byte(kept+"\x00"))
		return p.match([]byte(kept)) && (!isShortened || isOpen)
	})
}
