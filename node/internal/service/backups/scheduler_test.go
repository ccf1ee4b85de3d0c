package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

const interval = time.Hour

type memoryState struct{ sync.Map }

func (s *memoryState) LoadState(name string) ([]byte, error) {
	if data, ok := s.Load(name); ok {
		return data.([]byte), nil
	}
	return nil, fs.ErrNotExist
}

func (s *memoryState) SaveState(name string, data []byte) error {
	s.Store(name, data)
	return nil
}

func newTracker(state State, clusterID string) *Tracker {
	return NewTracker(TrackerConfig{
		Cluster:  func() (string, string) { return "snakes", clusterID },
		Interval: interval,
		Settings: client.BackupSettings{Destination: "dir", Keep: 2},
		State:    state,
		Log:      hclog.NewNullLogger(),
	})
}

// writeRecords writes a backup with the given number of keys, and calls each after every record.
func writeRecords(w io.Writer, keys int, value []byte, each func(i int)) error {
	out, err := backup.NewWriter(w, backup.Header{Cluster: "snakes", ClusterID: "id", Time: time.Now()}, new(seen.Set))
	for i := 0; i < keys && err == nil; i++ {
		v := version.Version{Wall: 1, Origin: 1, Counter: uint64(i + 1)}
		err = out.Write(replication.Record{Key: fmt.Sprintf("key%05d", i), Version: v, Value: value})
		each(i)
	}
	if err == nil {
		_, err = out.Close(new(seen.Set))
	}
	return err
}

func writeOneKey(w io.Writer) error { return writeRecords(w, 1, []byte("x"), func(int) {}) }

type testNode struct {
	Scheduler
	isAbsent atomic.Bool
	stop     func()
}

// testCluster has three schedulers, and a member that reports no status, like release 1.2.0.
type testCluster struct {
	dir      string
	nodes    []*testNode
	attempts atomic.Int32
	newKeys  atomic.Int32             // in addition to the first key
	first    atomic.Pointer[testNode] // the node of the first attempt
}

// startCluster starts a cluster in which the first attempt calls first instead of writing a backup.
// Requests are slow and backups take a minute, so that nodes compete. The changes apply to the
// first node.
func startCluster(t *testing.T, first func(ctx context.Context, n *testNode, w io.Writer) error, changes ...func(*testNode)) *testCluster {
	c := &testCluster{dir: t.TempDir()}
	for i := range 3 {
		n := new(testNode)
		n.Scheduler = Scheduler{
			Tracker:     newTracker(new(memoryState), "id"),
			Destination: c.dir,
			Keys:        func() int { return 1 + int(c.newKeys.Load()) },
			IsEligible:  func() bool { return true },
			Peers:       func() []string { return []string{fmt.Sprint((i + 1) % 3), fmt.Sprint((i + 2) % 3), "old"} },
			View:        c.view,
			Write: func(ctx context.Context, w io.Writer) error {
				if c.attempts.Add(1) == 1 && first != nil {
					c.first.Store(n)
					return first(ctx, n, w)
				}
				return errors.Join(sleep.For(ctx, time.Minute), writeRecords(w, n.Keys(), nil, func(int) {}))
			},
		}
		c.nodes = append(c.nodes, n)
	}
	for _, change := range changes {
		change(c.nodes[0])
	}
	for _, n := range c.nodes {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { n.Run(ctx) })
		n.stop = func() {
			cancel()
			running.Wait()
			n.isAbsent.Store(true)
		}
		t.Cleanup(n.stop)
	}
	return c
}

func (c *testCluster) view(ctx context.Context, id string) (view client.Members, err error) {
	if id == "old" {
		return view, nil
	}
	n := c.nodes[id[0]-'0']
	if n.isAbsent.Load() {
		return view, errors.New("unreachable")
	}
	view.Backups = n.Tracker.Status()
	return view, sleep.For(ctx, 4*time.Second)
}

// want checks the number of successes and failures, and the sequence numbers of the stored files.
func (c *testCluster) want(t *testing.T, succeeded, failed uint64, sequences string) {
	t.Helper()
	var gotSucceeded, gotFailed uint64
	for _, n := range c.nodes {
		gotSucceeded += n.Tracker.Metrics().Scheduled.Succeeded
		gotFailed += n.Tracker.Metrics().Scheduled.Failed
	}
	entries, err := os.ReadDir(c.dir)
	var stored []uint64 // 0 for a partial file
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".json" {
			continue
		}
		name, _ := backupstore.ParseName(entry.Name())
		stored = append(stored, name.Sequence)
	}
	if err != nil || gotSucceeded != succeeded || gotFailed != failed || fmt.Sprint(stored) != sequences {
		t.Errorf("got %d successes, %d failures and backups %v (%v), want %d, %d and %s",
			gotSucceeded, gotFailed, stored, err, succeeded, failed, sequences)
	}
}

func TestClusterTakesOneBackupPerIntervalWhicheverNodesAreAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, nil)
		time.Sleep(4*interval + 3*interval/4)
		c.want(t, 5, 0, "[4 5]")
		c.nodes[0].stop()
		c.nodes[2].stop()
		time.Sleep(2 * interval)
		c.want(t, 7, 0, "[6 7]")
	})
}

func TestAnotherNodeTakesOverAfterAFailure(t *testing.T) {
	for name, write := range map[string]func(context.Context, *testNode, io.Writer) error{
		"error": func(context.Context, *testNode, io.Writer) error { return errors.New("disk error") },
		"invalid backup": func(_ context.Context, _ *testNode, w io.Writer) error {
			_, err := io.WriteString(w, "snakes-backup 2\n")
			return err
		},
		"hung system call": func(context.Context, *testNode, io.Writer) error {
			time.Sleep(interval * 3 / 4)
			return errors.New("too late")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startCluster(t, write)
				time.Sleep(interval / 2)
				c.want(t, 1, 1, "[1]")
				time.Sleep(interval / 2)
				c.want(t, 1, 1, "[1]")
				if failure := c.first.Load().Tracker.Status().Failure; failure != nil {
					t.Errorf("got %+v after a later success", failure)
				}
			})
		})
	}
}

func TestPausedNodeDoesNotDisplaceNewerBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, func(_ context.Context, n *testNode, w io.Writer) error {
			n.isAbsent.Store(true)
			time.Sleep(2*interval + interval/2)
			n.isAbsent.Store(false)
			return writeOneKey(w)
		})
		time.Sleep(2*interval + 3*interval/4)
		c.want(t, 3, 1, "[2 3]")
	})
}

func TestHistorySurvivesARestartButNotAChangeOfClusterOrClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := new(memoryState)
		recordAndStop := func(started time.Time, info client.BackupInfo) {
			tracker := newTracker(state, "id")
			tracker.RecordSuccess(started, info)
			stopped, stop := context.WithCancel(t.Context())
			stop()
			tracker.Run(stopped)
		}
		recordAndStop(time.Now(), client.BackupInfo{Name: "scheduled"})
		time.Sleep(interval / 4)
		recordAndStop(time.Now(), client.BackupInfo{Size: 7})
		restarted := newTracker(state, "id")
		if due, last := restarted.untilDue(), restarted.Status().Last; due != interval*3/4 || last.Size != 7 {
			t.Errorf("got a backup due in %v after %+v; a manual backup must count without delaying the schedule", due, last)
		}
		if other := newTracker(state, "other"); other.untilDue() > 0 || other.Status().Last != nil {
			t.Errorf("another cluster has the status %+v", other.Status())
		}
		recordAndStop(time.Now().Add(1000*interval), client.BackupInfo{Name: "from the future"})
		if due := newTracker(state, "id").untilDue(); due > 0 {
			t.Errorf("after the clock was set back, the next backup is due in %v", due)
		}
	})
}

func TestClockOfAnotherNodeDoesNotAffectTheSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := newTracker(new(memoryState), "id")
		info := &client.BackupInfo{Time: time.Now().AddDate(10, 0, 0), Age: 600}
		tracker.adopt([]client.BackupStatus{{Last: info, LastScheduled: info}}, time.Now())
		if due := tracker.untilDue(); due != interval-10*time.Minute {
			t.Errorf("the next backup is due in %v", due)
		}
	})
}

func TestManualBackupsDoNotHideAFailingSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := newTracker(new(memoryState), "id")
		tracker.RecordFailure(true, errors.New("access denied"))
		tracker.RecordFailure(false, errors.New("disconnected"))
		time.Sleep(time.Second)
		tracker.RecordSuccess(time.Now(), client.BackupInfo{})
		if failure := tracker.Status().Failure; failure == nil || !failure.Scheduled {
			t.Errorf("got %+v, want the scheduled failure", failure)
		}
	})
}

func TestMemoryDoesNotGrowWithTheBackup(t *testing.T) {
	identity, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	const keys = 512 // 32 MiB
	var heap []int64
	measure := func(i int) {
		if i == 16 || i == keys-1 {
			var stats runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&stats)
			heap = append(heap, int64(stats.HeapAlloc))
		}
	}
	s := Scheduler{
		Tracker:     newTracker(new(memoryState), "id"),
		Destination: t.TempDir(),
		Recipients:  backupstore.Recipients{identity.Recipient()},
		Keys:        func() int { return keys },
		Write: func(_ context.Context, w io.Writer) error {
			return writeRecords(w, keys, make([]byte, 64<<10), measure)
		},
	}
	if err := s.take(t.Context(), func() {}); err != nil {
		t.Fatal(err)
	}
	if growth := heap[1] - heap[0]; growth > 2<<20 {
		t.Errorf("the heap grew by %d bytes", growth)
	}
	last := s.Tracker.Status().Last
	if info, err := os.Stat(filepath.Join(s.Destination, last.Name)); err != nil || info.Size() != last.Size {
		t.Errorf("got %+v for the file %v, %v", last, info, err)
	}
}
