package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// soleMember is the membership and the saved state of a cluster of one node.
type soleMember struct{}

func (soleMember) View() *replication.View {
	return replication.NewView(replication.View{
		Self: "a", Cluster: "c", Rosters: [][]string{{"a"}},
		Members: []replication.Member{{ID: "a", Name: "a", Live: true, Synced: true}},
	}, nil)
}
func (soleMember) Failed(string, time.Time, error)  {}
func (soleMember) Responded(string)                 {}
func (soleMember) Enroll(string) error              { return nil }
func (soleMember) SetSynced(bool)                   {}
func (soleMember) LoadState(string) ([]byte, error) { return nil, fs.ErrNotExist }
func (soleMember) SaveState(string, []byte) error   { return nil }
func (soleMember) RemoveState(string) error         { return nil }

// backupNode is a single node with the database 9.
type backupNode struct {
	*replication.Node
	t *testing.T
	d Databases
	// If hidesCommit is set, the next commit succeeds but reports an unknown outcome.
	hidesCommit atomic.Bool
	// If isBehind is set, Confirm is slow and reports every record as stale.
	isBehind        atomic.Bool
	isFull          atomic.Bool
	failsWriteBacks atomic.Bool
	// commitTime is how long each commit takes, on the fake clock.
	commitTime atomic.Int64
	// recordTime is how long the write-back of each record takes.
	recordTime atomic.Int64
}

func (n *backupNode) UpdateHead(ctx context.Context, key string, s *replication.Series, c change) (receipt, error) {
	result, err := n.Node.UpdateHead(ctx, key, s, c)
	time.Sleep(time.Duration(n.commitTime.Load()))
	if err == nil && n.hidesCommit.Swap(false) {
		err = &replication.QuorumError{Need: 1, Written: replication.WrittenUnknown}
	}
	return result, err
}

func withBackupNode(t *testing.T, test func(*testing.T, *backupNode)) {
	synctest.Test(t, func(t *testing.T) {
		node, err := replication.New(replication.Config{
			Store: new(storetest.Memory), State: soleMember{}, Members: soleMember{}, Origin: 0xa,
			Peers: struct{ replication.Peers }{}, Clock: version.NewClock(time.Now, version.Timestamp{}),
		})
		n := &backupNode{Node: node, t: t}
		n.must(err)
		node.Replica.Time.SetAgreed()
		n.d = NewDatabases(DatabasesConfig{
			Store: StoreConfig{
				Coordinator:  n,
				Replica:      node.Replica,
				Logger:       hclog.NewNullLogger(),
				Preload:      func(context.Context, []string) {}, // the records are in memory
				CheckFeature: func(membership.Feature) error { return nil },
			},
			Engine: Config{
				CacheBytes:       1 << 20,
				MaxValue:         1 << 20,
				HasSlowSyncs:     func() bool { return false },
				RangeValues:      node.Replica.Store.Range,
				MinOmitted:       8,
				Distance:         func(string) time.Duration { return 0 },
				HasNotifications: func(string) bool { return false },
				Redeliver: func(tx *Tx, key string, elements []byte, _ int64) error {
					tx.Put(key, Value{Exists: true, Bytes: elements})
					return nil
				},
			},
			Admin: AdminConfig{State: soleMember{}},
		})
		var running sync.WaitGroup
		running.Go(func() { n.d.Run(t.Context()) })
		t.Cleanup(func() {
			running.Wait()
			n.d.Engine.Close()
			node.Close()
		})
		_, err = n.d.Catalogue.Create(t.Context(), 9, Settings{Redeliver: true})
		n.must(err)
		test(t, n)
	})
}

func (n *backupNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *backupNode) set(value string, keys ...string) error {
	return n.d.Engine.Do(n.t.Context(), 9, func(tx *Tx) error {
		for _, key := range keys {
			tx.Put("9/"+key, Value{Exists: true, Bytes: []byte(value)})
		}
		return nil
	})
}

// snapshot takes a snapshot, and calls during, unless it is nil, after each attempt has frozen the records.
func (n *backupNode) snapshot(during func()) (records []record, _ []backup.AtomicDatabase) {
	n.t.Helper()
	s, err := n.d.Recovery.Snapshot(n.t.Context(), backup.Scope{}, func() (*replication.Backup, error) {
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
				time.Sleep(maxPinTime)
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
		n.must(n.d.Engine.Do(t.Context(), 9, func(tx *Tx) error {
			tx.Flush()
			return nil
		}))
		n.wantSnapshot("", nil)
		n.must(n.d.Catalogue.Drop(t.Context(), 9, true))
		if records, databases := n.snapshot(nil); len(records)+len(databases) > 0 {
			t.Errorf("after the drop, got %v and %v", records, databases)
		}
	})
}

func TestAnAbandonedPinStallsWritersOnlyBriefly(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		_, err := n.d.Engine.Pin(t.Context(), 9, 1)
		n.must(err)
		began := time.Now()
		for i := range 4 {
			n.must(n.set(strings.Repeat("x", maxPinnedBytes/2), fmt.Sprint(i)))
		}
		if took := time.Since(began); took < maxPinStall || took > maxPinStall+time.Second {
			t.Errorf("the writes took %v, want about %v", took, maxPinStall)
		}
	})
}

// NewAdmission returns a context that holds a limiter of its own.
func NewAdmission(ctx context.Context) *backpressure.Admission {
	limit := backpressure.NewLimiter(1).For(nil)
	limit.TryAcquire(1) // an idle limiter admits any request
	return &backpressure.Admission{Context: ctx, Share: limit, Cost: 1}
}

func TestWriteReleasesItsCapacityWhileItWaitsForABackup(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		_, err := n.d.Engine.Pin(t.Context(), 9, 1)
		n.must(err)
		n.must(n.set(strings.Repeat("x", maxPinnedBytes/2), "a", "b"))
		plain := NewAdmission(t.Context())
		patient := NewAdmission(t.Context())
		write := func(tx *Tx) error {
			tx.Put("9/c", Value{Exists: true})
			return nil
		}
		done := make(chan error, 2)
		go func() { done <- n.d.Engine.Do(plain, 9, write) }()
		go func() { done <- n.d.Engine.do(patient, 9, &Transaction{Run: write, Sender: patientSender{}}) }()
		time.Sleep(maxPinStall / 4) // fake time, in which both writes reach the pinned head
		if len(done) > 0 {
			t.Error("a write did not wait for the backup")
		}
		if without, with := plain.Share.Used(), patient.Share.Used(); without != 0 || with != 0 {
			t.Errorf("the write without a sender holds %d and the one with a sender %d, want 0", without, with)
		}
		n.must(errors.Join(<-done, <-done))
	})
}

func TestRestoreReplacesADatabaseAndExposesNothingPartial(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		ctx := t.Context()
		n.must(n.set("old", "a", "b"))
		n.must(n.d.Engine.Do(ctx, 9, func(tx *Tx) error {
			tx.Hold("9/queue", []byte("job"), 0)
			tx.Hold("9/queue2", []byte(strings.Repeat("j", maxInlineBytes)), 0)
			return nil
		}))
		records, databases := n.snapshot(nil)
		n.must(n.set("new", "b", "c"))
		n.must(n.d.Engine.Configure(ctx, 9, Settings{}))
		if _, err := n.d.Recovery.BeginRestore(ctx, 9, false); !errors.Is(err, errkind.ErrDatabaseState) {
			t.Fatalf("without replace: got %v", err)
		}

		first, err := n.d.Recovery.BeginRestore(ctx, 9, true)
		n.must(err)
		n.must(first.Write(ctx, []record{{Key: "9/partial"}}))
		time.Sleep(time.Minute)
		for _, l := range []level{replication.LevelOne, replication.LevelQuorum} {
			if _, _, err := (Router{Backend: n.Node, Databases: n.d}).Get(ctx, "9/partial", l); !errors.Is(err, errkind.ErrDatabaseBusy) {
				t.Errorf("a read during the restore: got %v", err)
			}
		}
		if got, databases := n.snapshot(nil); len(got) > 0 || !databases[0].Omitted {
			t.Errorf("a backup during the restore: got %v and %v", got, databases)
		}

		second, err := n.d.Recovery.BeginRestore(ctx, 9, false)
		n.must(err)
		if err := first.Finish(ctx, nil, false); !errors.Is(err, errkind.ErrDatabaseState) {
			t.Errorf("a superseded restore: got %v", err)
		}
		time.Sleep(time.Minute)
		n.hidesCommit.Store(true)
		n.must(second.Write(ctx, records))
		n.must(second.Finish(ctx, &databases[0], false))
		time.Sleep(time.Minute)
		n.wantSnapshot("a=old b=old queue=job queue2=jjjjjjjjjj", nil)
		if info, err := n.d.Catalogue.Info(ctx, 9); err != nil || info.Keys != 4 || !info.Redeliver || info.State != Ready {
			t.Errorf("got %+v, %v", info, err)
		}
	})
}

func TestBackupsKnowAllRecordsOfADatabase(t *testing.T) {
	for _, prefix := range Prefixes(9) {
		if got := backup.OwnerOf(prefix + "x"); got != 9 {
			t.Errorf("a backup assigns %s to database %d", prefix, got)
		}
	}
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
				err := n.d.Engine.do(context.Background(), 9, &Transaction{Sender: patientSender{}, Run: func(tx *Tx) error {
					if !tx.IsExclusive() {
						tx.ExceedLimit()
					}
					time.Sleep(20 * time.Second) // a long run, on the fake clock
					tx.Put(key, Value{Exists: true, Bytes: []byte("v")})
					return nil
				}})
				if err != nil {
					t.Errorf("%s: %v", key, err)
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
