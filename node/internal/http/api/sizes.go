package api

import "github.com/protocol7/snakes/node/internal/http/sizes"

// LargestCollections runs a search on this node, within the scope of the policy.
func (a *API) LargestCollections(s sizes.Search) (largest []sizes.Collection, isComplete bool) {
	prefix, err := a.policy.Narrow(s.Prefix)
	if err != nil {
		return nil, true
	}
	s.Prefix = prefix
	return a.sizes.Largest(s)
}
