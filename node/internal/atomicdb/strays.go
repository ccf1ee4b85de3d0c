package atomicdb

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/replication"
)

// A node that has missed the creation of a database may return with another release or other flags than it has
// announced, and write a plain record under the prefix. Such a stray would replace a write-back. Members that have the
// head therefore reject it, so it gets no majority, and transactions ignore it. A member then keeps it as a conflicting
// value, and writes the key's real value again with a higher stamp, which removes the stray from its writer (A19).

// maxStrayBytes limits the strays that await their replacement. Later pulls deliver the others again.
const maxStrayBytes = 4 << 20

// strayGuard implements replication.StrayGuard.
type strayGuard struct {
	store  *Store
	engine transactor

	mu      sync.Mutex // guards the fields below
	pending map[string]record
	bytes   int
}

// isStray reports whether a plain record must stay out of the database. During a creation, that includes the writes
// that would otherwise cancel it too late. A value at or below the floor cannot replace a write-back, but nobody would
// see it.
func (h *head) isStray(m replication.Meta) bool {
	isClosed := h.State == Ready || h.State == Restoring || h.State == Creating && !h.Converts
	return isClosed && (m.Version.Wall > h.Floor || !m.Deleted)
}

// headOf returns this node's head for a client key, or nil.
func (g *strayGuard) headOf(key string) *head {
	number := NumberOf(key)
	if number == None || !g.store.HasHead(number) {
		return nil
	}
	h, _ := g.store.sharedHead(number)
	return h
}

// Ignore implements replication.StrayGuard.
func (g *strayGuard) Ignore(key string, m replication.Meta) bool {
	h := g.headOf(key)
	return h != nil && h.isStray(m) && m.Version.Wall > h.Floor
}

// Reject implements replication.StrayGuard. Only synced members reject records. Any other node may need the pull to
// reach a majority or to learn that its head is outdated.
func (g *strayGuard) Reject(r record) bool {
	h := g.headOf(r.Key)
	if h == nil || !h.isStray(r.Meta()) {
		return false
	}
	if view := g.store.cfg.Replica.Members.View(); !view.Synced || !view.InForce(view.Self) {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.bytes < maxStrayBytes && r.Version.Compare(g.pending[r.Key].Version) > 0 {
		r.Value = slices.Clone(r.Value)
		g.pending[r.Key] = r
		g.bytes += len(r.Key) + len(r.Value) + entryOverhead
	}
	return true
}

// run replaces the rejected strays until ctx is done.
func (g *strayGuard) run(ctx context.Context) {
	for sleep.For(ctx, tickInterval) == nil {
		for batch := range slices.Chunk(g.take(), sweepBatch) {
			concurrently(batch, func(stray record) replication.Result {
				return replication.Result{Err: g.replace(ctx, stray)} // after an error, the next pull delivers it again
			})
		}
	}
}

func (g *strayGuard) take() []record {
	g.mu.Lock()
	defer g.mu.Unlock()
	strays := slices.Collect(maps.Values(g.pending))
	clear(g.pending)
	g.bytes = 0
	return strays
}

// replace keeps a stray as a conflicting value, and overwrites it with the value of its key.
func (g *strayGuard) replace(ctx context.Context, stray record) error {
	number := NumberOf(stray.Key)
	h, err := g.store.readHead(ctx, number) // also repairs an outdated local head
	if err != nil || h.State != Ready || !h.isStray(stray.Meta()) {
		return err
	}
	if err := g.store.cfg.Replica.KeepConflict(stray); err != nil {
		return err
	}
	return g.engine.administer(ctx, number, func(tx *Tx) error {
		if tx.head.State == Ready && tx.head.Created == h.Created {
			tx.round.newest = max(tx.round.newest, stray.Version.Wall)
			value := *tx.Get(stray.Key)
			tx.write(tx.load(stray.Key), value)
		}
		return nil
	})
}
