package token

import (
	"maps"
	"slices"
	"strings"
)

// Scope describes the tokens that have the same prefix.
type Scope struct {
	Prefix string
	// Writers has the labels of the tokens that can change keys, sorted and without duplicates.
	Writers []string
	// Evicts is set if any of the tokens has eviction. MaxSize is the lowest size limit of those tokens, or
	// zero if they have none.
	Evicts  bool
	MaxSize int64
	// EvictedBy is the label of one of those tokens.
	EvictedBy string
	// OnlyVolatile is set if all of those tokens evict only keys with a TTL.
	OnlyVolatile bool
	// Narrower has the prefixes of the scopes directly within this one, sorted.
	Narrower []string
}

// Scopes returns the scopes of all tokens, sorted by prefix. s may be nil. The caller must not modify the
// result.
func (s *Set) Scopes() []Scope {
	if s == nil {
		return nil
	}
	return s.scopes
}

func scopesOf(grants []Grant) (scopes []Scope) {
	byPrefix := make(map[string]Scope)
	for _, g := range grants {
		s := byPrefix[g.Prefix]
		s.Prefix = g.Prefix
		if g.Role >= Write {
			s.Writers = append(s.Writers, g.Label())
		}
		if g.Evict {
			s.OnlyVolatile = g.OnlyVolatile && (s.OnlyVolatile || !s.Evicts)
			s.Evicts = true
			s.EvictedBy = g.Label()
		}
		if g.Evict && g.MaxSize != 0 && (s.MaxSize == 0 || g.MaxSize < s.MaxSize) {
			s.MaxSize = g.MaxSize
		}
		byPrefix[g.Prefix] = s
	}
	for _, prefix := range slices.Sorted(maps.Keys(byPrefix)) {
		for i, outer := range slices.Backward(scopes) {
			if strings.HasPrefix(prefix, outer.Prefix) {
				scopes[i].Narrower = append(outer.Narrower, prefix)
				break
			}
		}
		s := byPrefix[prefix]
		slices.Sort(s.Writers)
		s.Writers = slices.Compact(s.Writers)
		scopes = append(scopes, s)
	}
	return scopes
}
