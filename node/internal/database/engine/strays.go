package engine

import (
	"context"
	"maps"
	"sync"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// A node that has missed the creation of a database may return with another release or other flags than it has
// announced, and write a plain record under the prefix. Such a stray would replace a write-back. Members that have the
// head therefore reject it, so it gets no majority, and transactions ignore it. A member then writes the key's real
// value again with a higher stamp. That replaces the stray on its writer, which keeps it as a conflicting value like
// any write that was acknowledged without a majority (A19). A member that cannot reject a stray in time keeps the
// conflicting value itself; see IsOvertaken.

// maxPendingStrays limits the strays that await their replacement. Later pulls deliver the others again.
const maxPendingStrays = sweepBatch

// strayGuard implements replication.StrayGuard.
type strayGuard struct {
	store  *storage
	engine *Engine

	mu      sync.Mutex // guards pending
	pending map[string]replication.Meta
}

// isStray reports whether a plain record must stay out of the database. During a creation, that includes the writes
// that would otherwise cancel it too late. A value at or below the floor cannot replace a write-back, but nobody would
// see it.
func isStray(h *head.Head, m replication.Meta) bool {
	isClosed := h.State == head.Ready || h.State == head.Restoring || h.State == head.Creating && !h.Converts
	return isClosed && (m.Version.Wall > h.Floor || !m.Deleted)
}

// headOf returns this node's head for a client key, or nil.
func (g *strayGuard) headOf(key string) *head.Head {
	number := g.store.DatabaseOf(key)
	if number == head.None {
		return nil
	}
	h, _ := g.store.SharedHead(number)
	return h
}

// Ignore implements replication.StrayGuard.
func (g *strayGuard) Ignore(key string, m replication.Meta) bool {
	h := g.headOf(key)
	return h != nil && isStray(h, m) && m.Version.Wall > h.Floor
}

// IsOvertaken implements replication.StrayGuard. A creation that needs all nodes has waited for their plain writes.
func (g *strayGuard) IsOvertaken(key string, m replication.Meta) bool {
	h := g.headOf(key)
	return h != nil && isStray(h, m) && !h.NeedsAll
}

// Reject implements replication.StrayGuard. Only synced members reject records. Any other node may need the pull to
// reach a majority or to learn that its head is outdated.
func (g *strayGuard) Reject(key string, m replication.Meta) bool {
	h := g.headOf(key)
	if h == nil || !isStray(h, m) {
		return false
	}
	if view := g.store.cfg.Replica.Members.View(); !view.Synced || !view.InForce(view.Self) {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.pending) < maxPendingStrays && m.Version.Compare(g.pending[key].Version) > 0 {
		g.pending[key] = m
	}
	return true
}

// run replaces the rejected strays until ctx is done.
func (g *strayGuard) run(ctx context.Context) {
	for sleep.For(ctx, TickInterval) == nil {
		var replacements sync.WaitGroup
		for key, stray := range g.take() {
			replacements.Go(func() { _ = g.replace(ctx, key, stray) }) // the next pull delivers it again
		}
		replacements.Wait()
	}
}

func (g *strayGuard) take() map[string]replication.Meta {
	g.mu.Lock()
	defer g.mu.Unlock()
	defer clear(g.pending)
	return maps.Clone(g.pending)
}

// replace overwrites a stray with the value of its key.
func (g *strayGuard) replace(ctx context.Context, key string, stray replication.Meta) error {
	number := dbnumber.Of(key)
	if _, err := g.store.ReadHead(ctx, number); err != nil { // this repairs an outdated local head
		return err
	}
	return g.engine.administer(ctx, number, func(tx *Tx) error {
		if tx.head.State == head.Ready && isStray(tx.head, stray) {
			tx.round.newest = max(tx.round.newest, stray.Version.Wall)
			value := *tx.Get(key)
			tx.write(tx.load(key), value)
		}
		return nil
	})
}
