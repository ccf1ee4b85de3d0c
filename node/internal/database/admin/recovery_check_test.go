package admin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

// All sleeps in this file are on the fake clock.

func (n *backupNode) wantInfo(state head.State, keys int64, isSuspect bool) {
	n.t.Helper()
	info, err := n.Catalogue.Info(n.t.Context(), 9)
	n.must(err)
	if info.State != state || info.Keys != keys || info.Suspect != isSuspect {
		n.t.Errorf("got %+v, want the state %q, %d keys and suspect %t", info, state, keys, isSuspect)
	}
}

func (n *backupNode) check(repair bool) Report {
	n.t.Helper()
	report, err := n.Recovery.Check(n.t.Context(), 9, repair)
	n.must(err)
	return report
}

// unreadableInSnapshot returns the readable and the unreadable keys of a backup.
func (n *backupNode) unreadableInSnapshot() (saved, unreadable []string, _ []backup.AtomicDatabase) {
	n.t.Helper()
	s, err := n.Recovery.Snapshot(n.t.Context(), backup.Scope{}, func() (*replication.Backup, error) {
		b, _, err := n.Backup(n.t.Context())
		return b, err
	})
	n.must(err)
	defer s.Close()
	for r, err := range s.Records(n.t.Context()) {
		if err != nil {
			unreadable = append(unreadable, r.Key)
		} else {
			saved = append(saved, r.Key)
		}
	}
	return saved, unreadable, s.Databases(n.Replica.Time.ToWall)
}

func TestAnUnreadableKeyFailsOnlyItsReaders(t *testing.T) {
	withUncachedNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("old", "deleted", "flushed", "other", "replaced"))
		n.rest()
		corrupt := []string{"9/deleted", "9/flushed", "9/replaced"}
		for _, key := range corrupt {
			n.Memory().Damage(key)
		}
		ctx, cancel := context.WithCancel(t.Context())
		waiter := &engine.Transaction{Run: func(*engine.Tx) error { return engine.ErrWouldBlock }}
		var waiting sync.WaitGroup
		waiting.Go(func() { n.Engine.Await(ctx, 9, waiter, []string{"9/jobs"}) })
		time.Sleep(time.Second)

		read := func(key string) *engine.Transaction {
			return &engine.Transaction{Run: func(tx *engine.Tx) error {
				tx.Get(key)
				return nil
			}}
		}
		round := []*engine.Transaction{read("9/replaced"), read("9/other")}
		n.Engine.Execute(t.Context(), 9, round)
		if err := round[0].Err; err == nil || !strings.Contains(err.Error(), "9/replaced") || round[1].Err != nil {
			t.Errorf("the reads of a corrupt and an intact key returned %v and %v", round[0].Err, round[1].Err)
		}
		saved, unreadable, _ := n.unreadableInSnapshot()
		if !slices.Equal(saved, []string{"9/other"}) || !slices.Equal(unreadable, corrupt) {
			t.Errorf("a backup has %q and lacks %q", saved, unreadable)
		}
		if report := n.check(true); report.CorruptKeys != 3 || report.Corrupt[0].Key != "9/deleted" {
			t.Errorf("got the report %+v, want three corrupt keys", report)
		}

		n.must(n.set("new", "replaced"))
		n.must(n.run(func(tx *engine.Tx) { tx.Delete("9/deleted") }))
		n.wantValue("9/replaced", "new")
		n.wantInfo(head.Ready, 3, false)
		cancel()
		waiting.Wait()
		if !errors.Is(waiter.Err, context.Canceled) {
			t.Errorf("a client that waited for another key got %v", waiter.Err)
		}

		n.must(n.Catalogue.Drop(t.Context(), 9, true))
		if left := n.StoredKeys("9/"); left != nil || n.Store.HasHead(9) {
			t.Errorf("the drop left %q, and the head: %t", left, n.Store.HasHead(9))
		}
	})
}

func TestAnUnreadableHeadCanBeRebuiltRestoredFlushedOrDropped(t *testing.T) {
	for name, recoverFrom := range map[string]func(*backupNode){
		"repair": func(n *backupNode) {
			if report := n.check(true); !report.IsHeadRebuilt || report.Keys != 2 || report.CountedKeys != 2 {
				n.t.Errorf("got the report %+v", report)
			}
			n.wantValue("9/a", "value")
			n.wantInfo(head.Ready, 2, true)
		},
		"restore": func(n *backupNode) {
			r, err := n.Recovery.BeginRestore(n.t.Context(), 9, true)
			n.must(err)
			n.must(r.Write(n.t.Context(), []record{{Key: "9/a", Value: []byte("restored")}}))
			n.must(r.Finish(n.t.Context(), nil, false))
			n.rest()
			n.wantValue("9/a", "restored")
			n.wantValue("9/b", "")
			n.wantInfo(head.Ready, 1, false)
		},
		"flush": func(n *backupNode) {
			_, err := n.Catalogue.Flush(n.t.Context(), "9/")
			n.must(err)
			n.wantValue("9/a", "")
			n.wantInfo(head.Ready, 0, true)
		},
		"drop": func(n *backupNode) {
			n.must(n.Catalogue.Drop(n.t.Context(), 9, true))
			n.wantInfo(head.Absent, 0, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBackupNode(t, func(t *testing.T, n *backupNode) {
				n.must(n.set("value", "a", "b"))
				n.rest()
				n.Memory().Damage(head.Key(9))
				time.Sleep(time.Second)
				n.wantInfo(head.Unreadable, 0, false)
				if n.Store.RecentState(9) != head.Unreadable {
					t.Error("the status does not report the head")
				}
				_, checkErr := n.Recovery.Check(t.Context(), 9, false)
				_, restoreErr := n.Catalogue.CheckRestore(t.Context(), 9, false)
				for _, err := range []error{checkErr, restoreErr, n.Catalogue.Drop(t.Context(), 9, false)} {
					if !errors.Is(err, errkind.ErrDatabaseState) {
						t.Errorf("an operation without confirmation returned %v", err)
					}
				}
				saved, unreadable, databases := n.unreadableInSnapshot()
				if len(saved) != 2 || !slices.Equal(unreadable, []string{head.Key(9)}) || !databases[0].Suspect {
					t.Errorf("a backup has %q and %+v, and lacks %q", saved, databases, unreadable)
				}
				recoverFrom(n)
				time.Sleep(time.Second)
				if n.Store.RecentState(9) == head.Unreadable {
					t.Error("the status still reports the head")
				}
			})
		})
	}
}

func TestCheckRepairsCountsAndPagesAndNamesTheRest(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		for _, key := range []string{"9/intact", "9/rootless", "9/torn"} {
			n.must(n.run(putList(key, 5)))
		}
		n.must(n.set("value", "string"))
		if got := n.check(false); got.Keys != 4 || got.CountedKeys != 4 || got.Pages != 15 || got.UnusedPages != 0 {
			t.Errorf("got %+v for a healthy database", got)
		}
		n.rest()
		n.Memory().Lose("9/rootless")
		n.Memory().Lose(n.StoredKeys(replication.PagePrefix + "9/torn")[2])
		got := n.check(false)
		if got.Keys != 3 || got.CountedKeys != 4 || got.CorruptKeys != 1 || got.Corrupt[0].Key != "9/torn" {
			t.Errorf("got %+v, want a wrong count and one corrupt key", got)
		}
		n.wantInfo(head.Ready, 4, false)

		n.must(n.run(func(tx *engine.Tx) { tx.Delete("9/torn") }))
		var repairs sync.WaitGroup
		for range 3 {
			repairs.Go(func() {
				if _, err := n.Recovery.Check(t.Context(), 9, true); err != nil && !errors.Is(err, errkind.ErrDatabaseBusy) {
					t.Error(err)
				}
			})
		}
		repairs.Wait()
		n.wantInfo(head.Ready, 2, false)
		n.rest()
		if got := n.check(false); got.UnusedPages != 0 || len(n.StoredKeys(replication.PagePrefix)) != 5 {
			t.Errorf("got %+v, and the pages %q", got, n.StoredKeys(replication.PagePrefix))
		}
	})
}

func TestOnlyTheOperatorClearsTheMarkOfARecovery(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("value", "key"))
		n.must(n.Recovery.BeginRecovery())
		n.wantInfo(head.Ready, 1, true)
		time.Sleep(5 * time.Second)
		n.check(true)
		n.wantInfo(head.Ready, 1, true)
		saved, _, databases := n.unreadableInSnapshot()
		if len(saved) != 1 || !databases[0].Suspect || !slices.Equal(n.Recovery.recentSuspects(), []int{9}) {
			t.Errorf("a backup has %q and %+v, and the status has %v", saved, databases, n.Recovery.recentSuspects())
		}
		if wasSuspect, err := n.Recovery.Accept(t.Context(), 9); !wasSuspect || err != nil {
			t.Errorf("Accept returned %t, %v", wasSuspect, err)
		}
		time.Sleep(5 * time.Second)
		n.wantInfo(head.Ready, 1, false)
	})
}
