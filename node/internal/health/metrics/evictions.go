package metrics

import "github.com/protocol7/snakes/node/token"

// AddEvictions sets the source of [Applications.Evictions]. It must be called before the first request.
func (m *Metrics) AddEvictions(stats func(prefix string) (cache token.Scope, evicted uint64)) {
	m.Applications.evictions = stats
}

// Evictions returns the scope with a prefix if it has eviction, and how many keys this node has evicted
// within it.
func (a *Applications) Evictions(prefix string) (cache token.Scope, evicted uint64) {
	if a.evictions == nil {
		return token.Scope{}, 0
	}
	return a.evictions(prefix)
}

// collectEvictions writes one series for each name of a token with eviction.
func (a *Applications) collectEvictions(w metricWriter, viewer token.Grant) {
	if a.grants == nil {
		return
	}
	byName := make(map[string]uint64)
	isCounted := make(map[[2]string]bool) // by name and prefix
	for _, g := range a.grants() {
		id := [2]string{g.Label(), g.Prefix}
		isVisible := seesAll(viewer) || g.Label() == viewer.Label() && g.Prefix == viewer.Prefix
		if g.Evict && isVisible && !isCounted[id] {
			isCounted[id] = true
			_, evicted := a.Evictions(g.Prefix)
			byName[g.Label()] += evicted
		}
	}
	for name, evicted := range byName {
		w.writeCounter("token_evicted_keys_total",
			"Keys that this node has evicted from the scope of a token.", evicted, "token", name)
	}
}
