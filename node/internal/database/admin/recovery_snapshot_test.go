package admin

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// snapshot takes a snapshot, and calls during, unless it is nil, after each attempt has frozen the records.
func (n *backupNode) snapshot(during func()) (records []record, _ []backup.AtomicDatabase) {
	n.t.Helper()
	s, err := n.Recovery.Snapshot(n.t.Context(), backup.Scope{}, func() (*replication.Backup, error) {
		b, _, err := n.Backup(n.t.Context())
		if during != nil {
			during()
		}
		return b, err
	})
	n.must(err)
	defer s.Close()
	for r, err := range s.Records(n.t.Context()) {
		n.must(err)
		records = append(records, r)
	}
	return records, s.Databases(n.Replica.Time.ToWall)
}

func (n *backupNode) wantSnapshot(want string, during func()) {
	n.t.Helper()
	records, _ := n.snapshot(during)
	var got []string
	for _, r := range records {
		got = append(got, fmt.Sprintf("%s=%.10s", strings.TrimPrefix(r.Key, "9/"), r.Value))
	}
	if strings.Join(got, " ") != want {
		n.t.Errorf("got the snapshot %q, want %s", got, want)
	}
}

func TestSnapshotHasWholeTransactionsAndStartsOverWithoutItsPin(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("0", "a", "b", "c", "d"))
		attempt := 0
		n.wantSnapshot("a=3 b=last c=last d=0", func() {
			attempt++
			n.must(n.set(fmt.Sprint(attempt), "a", "b"))
			time.Sleep(time.Second) // without a pin, the entries are trimmed
			if attempt == 2 {
				time.Sleep(time.Minute) // outlasts a pin
			}
			n.must(n.set("last", "b", "c"))
		})
	})
}

func TestSnapshotOfAnIdleDatabaseWritesNothing(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("1", "a"))
		time.Sleep(time.Second)
		before := n.Replica.Store.Digest()
		n.wantSnapshot("a=1", nil)
		if n.Replica.Store.Digest() != before {
			t.Error("the snapshot has changed the store")
		}
	})
}

func TestSnapshotOmitsFlushedAndDroppedRecords(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("1", "a"))
		time.Sleep(time.Second)
		n.must(n.Engine.Do(t.Context(), 9, func(tx *engine.Tx) error {
			tx.Flush()
			return nil
		}))
		n.wantSnapshot("", nil)
		n.must(n.Catalogue.Drop(t.Context(), 9, true))
		if records, databases := n.snapshot(nil); len(records)+len(databases) > 0 {
			t.Errorf("after the drop, got %v and %v", records, databases)
		}
	})
}

type patientSender struct{}

func (patientSender) IsBackedUp() bool { return false }
func (patientSender) Name() string     { return "large" }

func TestSnapshotsAndExclusiveRunsWaitForEachOther(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		var clients sync.WaitGroup
		defer clients.Wait()
		start := func(key string) {
			clients.Go(func() {
				run := &engine.Transaction{Sender: patientSender{}, Run: func(tx *engine.Tx) error {
					if !tx.IsExclusive() {
						tx.Put(key, engine.Value{Exists: true, Bytes: make([]byte, 17<<20)}) // exceeds the limit
					}
					time.Sleep(20 * time.Second) // a long run, on the fake clock
					tx.Put(key, engine.Value{Exists: true, Bytes: []byte("v")})
					return nil
				}}
				n.Engine.Execute(context.Background(), 9, []*engine.Transaction{run})
				if run.Err != nil {
					t.Errorf("%s: %v", key, run.Err)
				}
			})
			time.Sleep(time.Second) // on the fake clock, so that this run starts before the next
		}
		// The first run changes the head, so the second attempt needs a pin. That waits for the first run, and the
		// second run waits for it.
		keys := []string{"9/first", "9/second"}
		records, _ := n.snapshot(func() {
			if len(keys) > 0 {
				start(keys[0])
				keys = keys[1:]
			}
		})
		if len(keys) > 0 || len(records) != 1 || records[0].Key != "9/first" {
			t.Errorf("got the snapshot %v with %q not started, want only 9/first", records, keys)
		}
	})
}

func TestSnapshotHasOmittedValues(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.must(n.set("old value", "a"))
		time.Sleep(time.Second)
		n.touch("a")
		n.wantSnapshot("a=old value", nil)
		n.touch("a")
		if report, err := n.Recovery.Check(t.Context(), 9, false); err != nil || len(report.Corrupt) > 0 {
			t.Errorf("the check returned %+v, %v", report, err)
		}
	})
}

func TestAPinnedHeadDoesNotOmitAValueThatItsBackupLacks(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		values := []string{"1st value", "2nd value"}
		n.wantSnapshot("a=2nd value", func() {
			n.must(n.set(values[0], "a"))
			values = values[1:]
			time.Sleep(time.Second) // for the write-back
			n.touch("a")
		})
	})
}

func TestAnEntryWhoseValueIsLostAffectsOnlyItsKey(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		ctx := t.Context()
		_, err := n.UpdateHead(ctx, head.Key(9), nil, func(current record) (record, bool) {
			base, _ := head.Decode(current, nil)
			h := base.Successor(^base.ID(), 1)
			h.Stamp++
			h.Keys = 2
			h.Entries = map[string]*head.Entry{
				"9/lost":  {Stamp: h.Stamp, Writer: 1, Omitted: head.Omission{Since: 1, Size: 9}},
				"9/other": {Stamp: h.Stamp, Writer: 1, Value: []byte("other")},
			}
			return h.Record(), true
		})
		n.must(err)
		time.Sleep(5 * time.Second)
		if n.Store.IsStored("9/lost") || !n.Store.IsStored("9/other") {
			t.Error("want a write-back of only the entry with a value")
		}
		err = n.Engine.Do(ctx, 9, func(tx *engine.Tx) error {
			tx.Get("9/lost")
			return nil
		})
		if err == nil {
			t.Error("the key without a value can be read")
		}
		n.must(n.set("new", "lost"))
		n.wantSnapshot("lost=new other=other", nil)
	})
}
