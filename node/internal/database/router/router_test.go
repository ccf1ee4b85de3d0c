package router

import (
	"errors"
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

func TestADatabaseRejectsReadsAtAnyLevelDuringItsRestore(t *testing.T) {
	withNode(t, 1<<20, func(t *testing.T, n *testNode) {
		ctx := t.Context()
		restore, err := n.databases.Recovery.BeginRestore(ctx, 9, false)
		n.must(err)
		n.must(restore.Write(ctx, []record{{Key: "9/partial"}}))
		n.rest()
		r := Router{Backend: n.Node, Databases: n.databases}
		for _, l := range []level{replication.LevelOne, replication.LevelQuorum} {
			if _, _, err := r.Get(ctx, "9/partial", l); !errors.Is(err, errkind.ErrDatabaseBusy) {
				t.Errorf("level %v: got %v, want a busy database", l, err)
			}
		}
	})
}
