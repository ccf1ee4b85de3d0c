package replica

import (
	"fmt"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/seen"
)

// AddSource durably records that this node pulls from node id before it is synced, along with the
// source's seen set. It must be called before the first record is stored. Only the first call for a
// source counts, because later pulls return nothing older.
//
// Members that do not know this node collect tombstones without waiting for it. That happens if it
// joins through a partitioned member, and that member is removed before the others learn of the new
// node. This node may then have pulled values that those tombstones had deleted, which CheckSources
// detects. While the source is still a member, the others keep the tombstones for it.
func (m *SyncHistory) AddSource(id string, had *seen.Set) error {
	if m.sources[id] != nil {
		return nil
	}
	m.sources[id] = &peerHistory{reported: *had.Clone()}
	if err := m.state.SaveState(sourcesState, encodeHistory(m.sources)); err != nil {
		delete(m.sources, id)
		return fmt.Errorf("save record provenance: %w", err)
	}
	return nil
}

// CheckSources returns an error that wraps ErrRolledBack if this node may have values whose
// tombstones were already collected. local is this node's seen set at the time it opened the pull.
func (m *SyncHistory) CheckSources(view *quorum.View, local *seen.Set, opened kv.Pull) error {
	if opened.Collected == nil || opened.Collected.Missing(local) == 0 {
		return nil
	}
	for id, source := range m.sources {
		if _, known := view.Member(id); known {
			continue
		}
		if missing := opened.Collected.Missing(uniteSets(local, &source.reported)); missing > 0 {
			return fmt.Errorf("%w: it comes from node %s, which was removed while missing %d writes, "+
				"including deletes whose tombstones the members have purged",
				ErrRolledBack, id, missing)
		}
	}
	return nil
}
