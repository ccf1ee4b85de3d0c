package admin

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication/version"
)

func TestLateStepDoesNotChangeALaterCreation(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		ctx := t.Context()
		// The wall time of a clock stands still while it is ahead.
		n.Replica.Clock.Observe(version.Timestamp{Wall: time.Now().Add(version.MaxAhead).UnixNano()})
		n.must(n.Catalogue.beginCreation(ctx, 8, creation{}))
		first, err := n.Store.ReadHead(ctx, 8)
		n.must(err)
		n.must(n.Catalogue.Drop(ctx, 8, false))
		n.must(n.Catalogue.beginCreation(ctx, 8, creation{}))
		isChanged, err := n.Catalogue.changeCreation(ctx, 8, first, func(next *head.Head) { next.State = head.Ready })
		if isChanged || err != nil {
			t.Errorf("a step of the cancelled creation returned %t, %v, want no change", isChanged, err)
		}
	})
}
