package events

import (
	"maps"
	"strings"

	"github.com/protocol7/snakes/membership"
)

// Named returns events in which members have their names instead of their IDs. It replaces them when the
// events are read, because most components know only IDs, and may log while the membership is locked.
type Named struct {
	Log      *Log
	Snapshot func() *membership.Snapshot
}

// After is like [Log.After]. The field "id" keeps its value, and so distinguishes members with one name.
func (e Named) After(number uint64) ([]Event, <-chan struct{}) {
	kept, changed := e.Log.After(number)
	if len(kept) == 0 {
		return kept, changed
	}
	replacer := e.newReplacer()
	for i := range kept {
		fields := maps.Clone(kept[i].Fields)
		for field, value := range fields {
			if field != "id" {
				fields[field] = replacer.Replace(value)
			}
		}
		kept[i].Fields = fields
	}
	return kept, changed
}

// newReplacer knows the current members, and the former ones whose changes of state are among the events.
func (e Named) newReplacer() *strings.Replacer {
	var pairs []string
	for _, m := range e.Snapshot().Members {
		if m.ID != "" && m.Name != "" {
			pairs = append(pairs, m.ID, m.Name)
		}
	}
	all, _ := e.Log.After(0)
	for _, event := range all {
		if id, name := event.Fields["id"], event.Fields["node"]; id != "" && name != "" {
			pairs = append(pairs, id, name)
		}
	}
	return strings.NewReplacer(pairs...)
}
