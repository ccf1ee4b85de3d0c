package replica

import (
	"fmt"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/seen"
)

// AddSource remembers, durably, that this node takes records from node id before it is synced, and
// what that node had seen. It is called before the first record is stored. Later pulls from the
// node bring nothing that is older.
//
// Members that do not know this node collect tombstones without it. That happens if it joins
// through a member that is cut off, and that member is removed before the others learn of the new
// node. What this node pulled from there may be the older values of those tombstones. While the
// source is a member, the others wait for it and keep the tombstones.
func (m *Memory) AddSource(id string, had *seen.Set) error {
	if m.sources[id] != nil {
		return nil
	}
	m.sources[id] = &peerHistory{reported: *had.Clone()}
	if err := m.state.SaveState(sourcesState, encodeMemory(m.sources)); err != nil {
		delete(m.sources, id)
		return fmt.Errorf("save record provenance: %w", err)
	}
	return nil
}

// CheckSources returns nil, or an error that wraps ErrGoneBack if this node may have older values
// of tombstones that are collected. local is what this node had seen when it asked for the pull.
func (m *Memory) CheckSources(view *quorum.View, local *seen.Set, opened kv.Pull) error {
	if opened.Collected == nil || opened.Collected.Missing(local) == 0 {
		return nil
	}
	for id, source := range m.sources {
		if _, known := view.Member(id); known {
			continue
		}
		if missing := opened.Collected.Missing(uniteSets(local, &source.reported)); missing > 0 {
			return fmt.Errorf("%w: it comes from node %s, which was removed while missing %d writes, including deletes whose tombstones the members have purged",
				ErrGoneBack, id, missing)
		}
	}
	return nil
}
