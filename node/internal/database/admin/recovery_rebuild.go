package admin

import (
	"context"
	"math"
	"math/rand/v2"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// This file rebuilds a head of which no majority has a readable copy, from the records of its database.

// repairTime is how long the members get to replace a corrupt head with a readable copy before it is rebuilt.
const repairTime = 3 * time.Second

// ensureHead rebuilds the head of a database if it is unreadable, and reports whether it has. The writes that
// were only in that head are lost, and so are the settings, so the database becomes suspect.
func (r *Recovery) ensureHead(ctx context.Context, number int) (isRebuilt bool, _ error) {
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return false, err
	}
	for began := time.Now(); ; {
		step, err := engine.AfterWait(ctx)
		if err != nil {
			return false, err
		}
		h, err := r.store.ReadHeadOrDamage(step, number)
		if err != nil || h.State != head.Unreadable {
			return false, err
		}
		if time.Since(began) >= repairTime {
			return true, r.rebuildHead(ctx, number)
		}
		if err := sleep.For(ctx, repairTime/10); err != nil {
			return false, err
		}
	}
}

// rebuildHead replaces a head by one without entries. A corrupt record takes no part in consensus, so this is
// a plain write.
func (r *Recovery) rebuildHead(ctx context.Context, number int) error {
	h := new(head.Head).Successor(1+rand.Uint64N(math.MaxUint64), r.cfg.Replica.Origin())
	h.Control = head.Control{State: head.Ready, Created: rand.Int64()}
	h.Stamp = max(store.FirstStamp(h, r.cfg.Replica), r.store.HighestLocalWall(number))
	span := replication.Span{Prefix: head.Prefix(number), Limit: replication.MaxSpan}
	for more := true; more; more = span.After != "" {
		page, err := r.cfg.Coordinator.ListStored(ctx, span, replication.LevelQuorum)
		if err != nil {
			return err
		}
		for _, e := range page.Keys {
			h.Stamp = max(h.Stamp, e.Version.Wall)
			if h.IsVisible(e.Meta) {
				h.Keys++
			}
		}
		span.After = page.Next
	}
	if err := r.MarkSuspect(ctx, number); err != nil {
		return err
	}
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return err
	}
	rebuilt := h.Record()
	_, err = r.cfg.Coordinator.Write(ctx, replication.Write{
		Key:         head.Key(number),
		Value:       rebuilt.Value,
		ContentType: rebuilt.ContentType,
		Level:       replication.LevelAll,
	})
	if err == nil {
		r.cfg.Logger.Warn("rebuilt the unreadable head of a database", "db", number, "keys", h.Keys)
	}
	return err
}
