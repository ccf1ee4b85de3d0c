package indexguard

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// Guard combines the policies for a filling index. It is safe for concurrent use.
type Guard struct {
	keys       keyGuard
	tombstones tombstoneGuard
	health     clusterHealth
}

// New returns the guard for an index of at most limit bytes. tokens holds nil if the node has none.
func New(limit int64, store *disk.Store, tokens *atomic.Pointer[token.Set], logger hclog.Logger) *Guard {
	return &Guard{
		keys:       keyGuard{limit: limit, store: store, logger: logger},
		tombstones: tombstoneGuard{limit: limit, store: store, tokens: tokens, logger: logger},
	}
}

// Update measures the index, and reports whether it is at its limit. It must be called several times
// per second, with the current state of the cluster.
func (g *Guard) Update(members []membership.Member, view *replication.View) (isFull bool) {
	g.health.observe(members)
	g.tombstones.update()
	return g.keys.update(view)
}

// Admit implements replication.Config.Admit.
func (g *Guard) Admit(key string, deleted bool) error {
	if err := g.keys.admit(key, deleted); err != nil {
		return err
	}
	return g.tombstones.admit(key)
}

// PurgeEarly implements replication.Config.PurgeEarly.
func (g *Guard) PurgeEarly(age time.Duration) bool {
	return g.tombstones.isShort.Load() && g.health.hasLasted(age)
}

// TombstoneLimit implements replication.Config.TombstoneLimit.
func (g *Guard) TombstoneLimit() uint64 { return g.keys.tombstoneLimit() }

// Usage returns the memory usage of the index.
func (g *Guard) Usage() client.Index { return g.keys.status() }

// Throttled returns the applications whose new keys are rejected because of their tombstones.
func (g *Guard) Throttled() []client.Throttled { return g.tombstones.status() }
