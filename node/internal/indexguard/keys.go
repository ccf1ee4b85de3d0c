package indexguard

import (
	"cmp"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/replication"
)

const (
	// absentFraction limits the tombstones that are kept for an absent member to a quarter of the
	// index capacity that live keys leave free. The rest is for tombstones that accumulate until
	// purging starts.
	absentFraction = 4
	// minAbsentFraction sets a floor for that limit, as a fraction of the total capacity, so that a
	// few deletes in a full cluster do not force a member to copy all data again.
	minAbsentFraction = 64
	// reserveFraction is the fraction by which the index may exceed its limit, to hold tombstones
	// of unknown keys and the unused space of removed keys.
	reserveFraction = 4
)

// keyGuard keeps the index of keys and tombstones within its share of the memory. At the limit,
// the node rejects clients' writes of new keys. Every node stores all keys and accepts whatever
// other nodes replicate, so a member that is at its limit makes all nodes reject new keys. It is
// safe for concurrent use.
type keyGuard struct {
	limit int64 // bytes
	store interface {
		IndexMemory() index.Memory
		IndexGrowth(key string) (isNew, allocates bool)
	}
	logger   hclog.Logger
	pressure atomic.Pointer[memoryPressure] // nil while all writes are admitted
}

// memoryPressure holds the errors with which new keys are rejected. Either may be nil.
type memoryPressure struct {
	full      error // for new keys with a value
	exhausted error // for any record, including a tombstone, that makes the index allocate memory
}

// update recomputes the memory pressure from the local index and from the state of the other
// members in view. It reports whether this node is at its limit.
func (g *keyGuard) update(view *replication.View) (isFull bool) {
	const advice = "Existing keys can still be read, changed and deleted. " +
		"Add memory, or delete keys and wait until their tombstones are purged. For details, run: snakes status"
	var p memoryPressure
	m := g.store.IndexMemory()
	isFull = m.Used >= g.limit
	for _, member := range view.Others {
		if member.Live && member.Disk == replication.MemoryFull {
			p.full = errkind.Errorf(replication.ErrMemoryFull, "Member %s has no memory for new keys. %s",
				member.Name, advice)
		}
	}
	if isFull {
		p.full = errkind.Errorf(replication.ErrMemoryFull,
			"This node has no memory for new keys: %d keys and %d tombstones have reached the limit of %s. %s",
			m.Entries-m.Tombstones, m.Tombstones, mebibytes(g.limit), advice)
	}
	if m.Used+m.Reusable >= g.limit+g.limit/reserveFraction {
		p.exhausted = errkind.Errorf(replication.ErrMemoryFull,
			"This node has no memory for new keys or their tombstones: its index takes %s, "+
				"of which %s can be reused only by keys of about the same length as the removed keys. "+
				"Add memory, or restart the node to free that part.",
			mebibytes(m.Used+m.Reusable), mebibytes(m.Reusable))
	}
	g.setPressure(p)
	return isFull
}

// setPressure publishes p, and logs when the node starts or stops rejecting new keys.
func (g *keyGuard) setPressure(p memoryPressure) {
	switch {
	case p == memoryPressure{}:
		if g.pressure.Swap(nil) != nil {
			g.logger.Info("there is memory for new keys again")
		}
	case g.pressure.Swap(&p) == nil:
		g.logger.Error("rejecting new keys for lack of memory", "error", cmp.Or(p.full, p.exhausted))
	}
}

// admit returns an error if the index has no memory for a record of key.
func (g *keyGuard) admit(key string, deleted bool) error {
	p := g.pressure.Load()
	if p == nil {
		return nil
	}
	isNew, allocates := g.store.IndexGrowth(key)
	switch {
	case isNew && !deleted && p.full != nil:
		return p.full
	case allocates:
		return p.exhausted
	}
	return nil
}

// tombstoneLimit implements replication.Config.TombstoneLimit. It assumes that tombstones and live
// keys take the same memory on average.
func (g *keyGuard) tombstoneLimit() uint64 {
	m := g.store.IndexMemory()
	capacity := g.limit / max(1, m.Used/int64(max(1, m.Entries)))
	return uint64(max((capacity-int64(m.Entries-m.Tombstones))/absentFraction, capacity/minAbsentFraction))
}

// status returns the memory use of the index in the form of the client API.
func (g *keyGuard) status() client.Index {
	m := g.store.IndexMemory()
	return client.Index{
		Used:      uint64(m.Used),
		Reusable:  uint64(m.Reusable),
		Limit:     uint64(g.limit),
		Rejecting: g.pressure.Load() != nil,
	}
}

func mebibytes(bytes int64) string { return fmt.Sprintf("%d MiB", bytes>>20) }
