package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/dbhealth"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
)

// All sleeps in this file are on the fake clock.

func (n *backupNode) memory() *storetest.Memory { return n.Replica.Store.(*storetest.Memory) }

// rest waits until the head has no entries, and makes the lane forget the values that it has cached.
func (n *backupNode) rest() {
	time.Sleep(3 * time.Second)
	n.must(n.d.Engine.administer(n.t.Context(), 9, func(tx *Tx) error {
		tx.round.cache.evict(0)
		return nil
	}))
}

// putList stores a list of the given number of pages.
func putList(key string, pages int) func(*Tx) {
	return func(tx *Tx) {
		list := collection.NewPaged(collection.List, tx.Pages(key))
		for range pages {
			list.Put(collection.Member{Name: make([]byte, 3000)})
		}
		tx.Put(key, Value{Exists: true, ContentType: list.ContentType(), Bytes: list.Encode()})
	}
}

// storedKeys returns the keys of the live records with a prefix.
func (n *backupNode) storedKeys(prefix string) (keys []string) {
	for key, meta := range n.d.Store.LocalRecords(prefix) {
		if !meta.Deleted {
			keys = append(keys, key)
		}
	}
	return keys
}

func (n *backupNode) wantValue(key, want string) {
	n.t.Helper()
	var got string
	n.must(n.run(nil, func(tx *Tx) { got = string(tx.Get(key).Bytes) }))
	if got != want {
		n.t.Errorf("%s is %q, want %q", key, got, want)
	}
}

func (n *backupNode) wantInfo(state State, keys int64, isSuspect bool) {
	n.t.Helper()
	info, err := n.d.Catalogue.Info(n.t.Context(), 9)
	n.must(err)
	if info.State != state || info.Keys != keys || info.Suspect != isSuspect {
		n.t.Errorf("got %+v, want the state %q, %d keys and suspect %t", info, state, keys, isSuspect)
	}
}

func (n *backupNode) check(repair bool) Report {
	n.t.Helper()
	report, err := n.d.Recovery.Check(n.t.Context(), 9, repair)
	n.must(err)
	return report
}

// unreadableInSnapshot returns the readable and the unreadable keys of a backup.
func (n *backupNode) unreadableInSnapshot() (saved, unreadable []string, _ []backup.AtomicDatabase) {
	n.t.Helper()
	s, err := n.d.Recovery.Snapshot(n.t.Context(), backup.Scope{}, func() (*replication.Backup, error) {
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
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("old", "deleted", "flushed", "other", "replaced"))
		n.rest()
		corrupt := []string{"9/deleted", "9/flushed", "9/replaced"}
		for _, key := range corrupt {
			n.memory().Damage(key)
		}
		ctx, cancel := context.WithCancel(t.Context())
		waiter := &Transaction{Run: func(*Tx) error { return ErrWouldBlock }}
		var waiting sync.WaitGroup
		waiting.Go(func() { n.d.Engine.Await(ctx, 9, waiter, []string{"9/jobs"}) })
		time.Sleep(time.Second)

		read := func(key string) *Transaction {
			return &Transaction{Run: func(tx *Tx) error {
				tx.Get(key)
				return nil
			}}
		}
		round := []*Transaction{read("9/replaced"), read("9/other")}
		n.d.Engine.Execute(t.Context(), 9, round)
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
		n.must(n.run(nil, func(tx *Tx) { tx.Delete("9/deleted") }))
		n.wantValue("9/replaced", "new")
		n.wantInfo(Ready, 3, false)
		cancel()
		waiting.Wait()
		if !errors.Is(waiter.Err, context.Canceled) {
			t.Errorf("a client that waited for another key got %v", waiter.Err)
		}

		n.must(n.d.Catalogue.Drop(t.Context(), 9, true))
		if left := n.storedKeys("9/"); left != nil || n.d.Store.HasHead(9) {
			t.Errorf("the drop left %q, and the head: %t", left, n.d.Store.HasHead(9))
		}
	})
}

func TestARepairedKeyIsReadableAgain(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("value", "key"))
		n.rest()
		intact, err := n.memory().Get("9/key")
		n.must(err)
		n.memory().Damage("9/key")
		n.must(n.run(nil, func(tx *Tx) { tx.GetToReplace("9/key") }))
		n.memory().Revert(intact)
		n.wantValue("9/key", "value")
	})
}

func TestAnUnreadableHeadCanBeRebuiltRestoredFlushedOrDropped(t *testing.T) {
	for name, recoverFrom := range map[string]func(*backupNode){
		"repair": func(n *backupNode) {
			if report := n.check(true); !report.IsHeadRebuilt || report.Keys != 2 || report.CountedKeys != 2 {
				n.t.Errorf("got the report %+v", report)
			}
			n.wantValue("9/a", "value")
			n.wantInfo(Ready, 2, true)
		},
		"restore": func(n *backupNode) {
			r, err := n.d.Recovery.BeginRestore(n.t.Context(), 9, true)
			n.must(err)
			n.must(r.Write(n.t.Context(), []record{{Key: "9/a", Value: []byte("restored")}}))
			n.must(r.Finish(n.t.Context(), nil, false))
			n.rest()
			n.wantValue("9/a", "restored")
			n.wantValue("9/b", "")
			n.wantInfo(Ready, 1, false)
		},
		"flush": func(n *backupNode) {
			_, err := n.d.Catalogue.Flush(n.t.Context(), "9/")
			n.must(err)
			n.wantValue("9/a", "")
			n.wantInfo(Ready, 0, true)
		},
		"drop": func(n *backupNode) {
			n.must(n.d.Catalogue.Drop(n.t.Context(), 9, true))
			n.wantInfo(Absent, 0, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBackupNode(t, func(t *testing.T, n *backupNode) {
				n.must(n.set("value", "a", "b"))
				n.rest()
				n.memory().Damage(HeadKey(9))
				time.Sleep(time.Second)
				n.wantInfo(Unreadable, 0, false)
				if n.d.Store.RecentState(9) != Unreadable {
					t.Error("the status does not report the head")
				}
				_, checkErr := n.d.Recovery.Check(t.Context(), 9, false)
				_, restoreErr := n.d.Catalogue.CheckRestore(t.Context(), 9, false)
				for _, err := range []error{checkErr, restoreErr, n.d.Catalogue.Drop(t.Context(), 9, false)} {
					if !errors.Is(err, errkind.ErrDatabaseState) {
						t.Errorf("an operation without confirmation returned %v", err)
					}
				}
				saved, unreadable, databases := n.unreadableInSnapshot()
				if len(saved) != 2 || !slices.Equal(unreadable, []string{HeadKey(9)}) || !databases[0].Suspect {
					t.Errorf("a backup has %q and %+v, and lacks %q", saved, databases, unreadable)
				}
				recoverFrom(n)
				time.Sleep(time.Second)
				if n.d.Store.RecentState(9) == Unreadable {
					t.Error("the status still reports the head")
				}
			})
		})
	}
}

func TestCheckRepairsCountsAndPagesAndNamesTheRest(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		for _, key := range []string{"9/intact", "9/rootless", "9/torn"} {
			n.must(n.run(nil, putList(key, 5)))
		}
		n.must(n.set("value", "string"))
		if got := n.check(false); got.Keys != 4 || got.CountedKeys != 4 || got.Pages != 15 || got.UnusedPages != 0 {
			t.Errorf("got %+v for a healthy database", got)
		}
		n.rest()
		n.memory().Lose("9/rootless")
		n.memory().Lose(n.storedKeys(replication.PagePrefix + "9/torn")[2])
		got := n.check(false)
		if got.Keys != 3 || got.CountedKeys != 4 || got.CorruptKeys != 1 || got.Corrupt[0].Key != "9/torn" {
			t.Errorf("got %+v, want a wrong count and one corrupt key", got)
		}
		n.wantInfo(Ready, 4, false)

		n.must(n.run(nil, func(tx *Tx) { tx.Delete("9/torn") }))
		var repairs sync.WaitGroup
		for range 3 {
			repairs.Go(func() {
				if _, err := n.d.Recovery.Check(t.Context(), 9, true); err != nil && !errors.Is(err, errkind.ErrDatabaseBusy) {
					t.Error(err)
				}
			})
		}
		repairs.Wait()
		n.wantInfo(Ready, 2, false)
		n.rest()
		if got := n.check(false); got.UnusedPages != 0 || len(n.storedKeys(replication.PagePrefix)) != 5 {
			t.Errorf("got %+v, and the pages %q", got, n.storedKeys(replication.PagePrefix))
		}
	})
}

func TestAStalePageIsAnErrorAndNoPanic(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		edit := func(change func(*collection.Paged)) error {
			return n.run(nil, func(tx *Tx) {
				list, _ := collection.Open(collection.List, tx.Get("9/list").Bytes, tx.Pages("9/list"))
				change(list)
				tx.Put("9/list", Value{Exists: true, ContentType: list.ContentType(), Bytes: list.Encode()})
			})
		}
		n.must(n.run(nil, putList("9/list", 3)))
		n.rest()
		var stale []record
		for _, key := range n.storedKeys(replication.PagePrefix) {
			page, err := n.memory().Get(key)
			n.must(err)
			stale = append(stale, page)
		}
		n.must(edit(func(list *collection.Paged) { list.Put(collection.Member{Name: []byte("job")}) }))
		n.rest()
		for _, page := range stale {
			n.memory().Revert(page)
		}
		err := edit(func(list *collection.Paged) { list.Slice(0, list.Len()) })
		if !errors.Is(err, replication.ErrDamaged) || !strings.Contains(err.Error(), "snakes db check 9") {
			t.Errorf("got %v, want an error that suggests a check", err)
		}
	})
}

func TestOnlyTheOperatorClearsTheMarkOfARecovery(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("value", "key"))
		n.must(n.d.Recovery.BeginRecovery())
		n.wantInfo(Ready, 1, true)
		time.Sleep(5 * time.Second)
		n.check(true)
		n.wantInfo(Ready, 1, true)
		saved, _, databases := n.unreadableInSnapshot()
		if len(saved) != 1 || !databases[0].Suspect || !slices.Equal(n.d.Recovery.recentSuspects(), []int{9}) {
			t.Errorf("a backup has %q and %+v, and the status has %v", saved, databases, n.d.Recovery.recentSuspects())
		}
		if wasSuspect, err := n.d.Recovery.Accept(t.Context(), 9); !wasSuspect || err != nil {
			t.Errorf("Accept returned %t, %v", wasSuspect, err)
		}
		time.Sleep(5 * time.Second)
		n.wantInfo(Ready, 1, false)
	})
}

func TestWriteBacksThatKeepFailingAreReported(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.failsWriteBacks.Store(true)
		n.must(n.set("value", "key"))
		for _, step := range []struct {
			after time.Duration
			want  bool
		}{{failureTime / 2, false}, {failureTime, true}} {
			time.Sleep(step.after)
			if got := dbhealth.Has(n.d.Catalogue.Health([]int{9})[0], dbhealth.Stalled); got != step.want {
				t.Errorf("got %t after another %v", got, step.after)
			}
		}
		n.failsWriteBacks.Store(false)
		time.Sleep(2 * time.Second)
		if dbhealth.Has(n.d.Catalogue.Health([]int{9})[0], dbhealth.Stalled) {
			t.Error("the report outlasts the failures")
		}
	})
}

// WriteBack fails on request.
func (n *backupNode) WriteBack(ctx context.Context, records []record, l level) (receipt, []replication.KeyVersion, error) {
	if n.failsWriteBacks.Load() {
		return receipt{}, nil, &replication.QuorumError{Need: 1}
	}
	time.Sleep(time.Duration(n.recordTime.Load()) * time.Duration(len(records)))
	return n.Node.WriteBack(ctx, records, l)
}

func TestTheSweepKeepsUpWithClientsThatReplaceCollections(t *testing.T) {
	const clients, pages, rounds = 32, 50, 8
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.commitTime.Store(int64(200 * time.Millisecond))
		var running sync.WaitGroup
		for i := range clients {
			running.Go(func() {
				for range rounds {
					if err := n.run(nil, putList(fmt.Sprint("9/list", i), pages)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		running.Wait()
		if stored := len(n.storedKeys(replication.PagePrefix)); stored > 4*clients*pages {
			t.Errorf("%d pages are stored for %d live ones", stored, clients*pages)
		}
	})
}

func TestRenumberingMovesPagesMarkersAndHolds(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		for range 2 { // the first list becomes garbage
			n.must(n.run(nil, putList("9/list", 5)))
		}
		n.must(n.run(nil, func(tx *Tx) { tx.Hold("9/popped", make([]byte, 2*maxInlineBytes), 0) }))
		records, databases := n.snapshot(nil)
		n.must(n.d.Catalogue.Drop(t.Context(), 9, true))

		move := Renumbering{From: 9, To: 10}
		_, err := n.d.Catalogue.Create(t.Context(), 10, Settings{})
		n.must(err)
		for i := range records {
			records[i], err = move.Record(records[i])
			n.must(err)
		}
		saved, err := move.Database(databases[0])
		n.must(err)
		r, err := n.d.Recovery.BeginRestore(t.Context(), 10, false)
		n.must(err)
		n.must(r.Write(t.Context(), records))
		n.must(r.Finish(t.Context(), &saved, false))
		time.Sleep(5 * time.Second)
		report, err := n.d.Recovery.Check(t.Context(), 10, false)
		n.must(err)
		if report.Keys != 2 || report.Pages != 5 || report.CorruptKeys != 0 || len(n.storedKeys("-/page/")) != 5 {
			t.Errorf("got %+v and the pages %q", report, n.storedKeys("-/page/"))
		}
		if _, err := move.Record(record{Key: "9/" + strings.Repeat("k", 253)}); !errors.Is(err, errkind.ErrDatabaseState) {
			t.Errorf("got %v for a key that becomes too long", err)
		}
	})
}
