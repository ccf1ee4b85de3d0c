package admin

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

func TestRestoreReplacesADatabaseAndExposesNothingPartial(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		ctx := t.Context()
		n.must(n.set("old", "a", "b"))
		n.must(n.Engine.Do(ctx, 9, func(tx *engine.Tx) error {
			tx.Hold("9/queue", []byte("job"), 0)
			tx.Hold("9/queue2", []byte(strings.Repeat("j", largeHold)), 0)
			return nil
		}))
		records, databases := n.snapshot(nil)
		n.must(n.set("new", "b", "c"))
		n.must(n.Engine.Configure(ctx, 9, head.Settings{}))
		if _, err := n.Recovery.BeginRestore(ctx, 9, false); !errors.Is(err, errkind.ErrDatabaseState) {
			t.Fatalf("without replace: got %v", err)
		}

		first, err := n.Recovery.BeginRestore(ctx, 9, true)
		n.must(err)
		n.must(first.Write(ctx, []record{{Key: "9/partial"}}))
		time.Sleep(time.Minute)
		if _, ok := n.Engine.GetLocal(9, "9/partial"); ok {
			t.Error("a local read during the restore has succeeded")
		}
		if err := n.Engine.Get(ctx, "9/partial", replication.LevelQuorum).Err; !errors.Is(err, errkind.ErrDatabaseBusy) {
			t.Errorf("a read during the restore: got %v", err)
		}
		if got, databases := n.snapshot(nil); len(got) > 0 || !databases[0].Omitted {
			t.Errorf("a backup during the restore: got %v and %v", got, databases)
		}

		second, err := n.Recovery.BeginRestore(ctx, 9, false)
		n.must(err)
		if err := first.Finish(ctx, nil, false); !errors.Is(err, errkind.ErrDatabaseState) {
			t.Errorf("a superseded restore: got %v", err)
		}
		time.Sleep(time.Minute)
		n.HidesCommit.Store(true)
		n.must(second.Write(ctx, records))
		n.must(second.Finish(ctx, &databases[0], false))
		time.Sleep(time.Minute)
		n.wantSnapshot("a=old b=old queue=job queue2=jjjjjjjjjj", nil)
		if info, err := n.Catalogue.Info(ctx, 9); err != nil || info.Keys != 4 || !info.Redeliver || info.State != head.Ready {
			t.Errorf("got %+v, %v", info, err)
		}
	})
}

func TestNoRedeliveryNeedsTheFeatureAndSurvivesARestore(t *testing.T) {
	withUncachedNode(t, func(t *testing.T, n *backupNode) {
		ctx := t.Context()
		off := head.Settings{NoRedelivery: true}
		n.must(n.Catalogue.CheckSettings(off))
		n.must(n.Engine.Configure(ctx, 9, off))
		_, databases := n.snapshot(nil)
		wantRestored := func(want head.Settings) {
			t.Helper()
			n.must(n.Engine.Configure(ctx, 9, head.Settings{Redeliver: true}))
			restore, err := n.Recovery.BeginRestore(ctx, 9, true)
			n.must(err)
			n.must(restore.Finish(ctx, &databases[0], false))
			if info, err := n.Catalogue.Info(ctx, 9); err != nil || info.Settings != want {
				t.Errorf("got %+v, %v, want %+v", info.Settings, err, want)
			}
		}
		wantRestored(off)

		n.Catalogue.cfg.CheckFeature = func(f membership.Feature) error {
			return &membership.FeatureError{Feature: f, Nodes: []string{"old"}}
		}
		if err := n.Catalogue.CheckSettings(off); !errors.Is(err, errkind.ErrDatabaseState) {
			t.Errorf("beside an older node: got %v", err)
		}
		n.must(n.Catalogue.CheckSettings(head.Settings{Redeliver: true}))
		wantRestored(head.Settings{})
	})
}
