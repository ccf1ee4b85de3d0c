package replication_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// All sleeps in this file advance the fake clock.

// queuedWrites has one write for each way in which a record reaches the replicas. Each uses the given key.
var queuedWrites = map[string]func(ctx context.Context, n *node, key string, value []byte) error{
	"plain write": func(ctx context.Context, n *node, key string, value []byte) error {
		_, err := n.Put(ctx, key, value, "", replication.LevelDefault)
		return err
	},
	"conditional write": func(ctx context.Context, n *node, key string, value []byte) error {
		_, err := n.PutIf(ctx, key, value, "", replication.LevelDefault, func(replication.Meta) bool { return true })
		return err
	},
	"commit": func(ctx context.Context, n *node, key string, value []byte) error {
		next := func(replication.Record) (replication.Record, bool) { return replication.Record{Value: value}, true }
		_, err := n.UpdateHead(ctx, replication.HeadPrefix+key, new(replication.Series), next)
		return err
	},
	"write-back": func(ctx context.Context, n *node, key string, value []byte) error {
		r := replication.Record{Key: "9/" + key, Value: value}
		r.Version.Timestamp = version.WriteBackAt(time.Now().UnixNano(), 0)
		_, _, err := n.WriteBack(replication.EnsureDeadline(ctx), []replication.Record{r}, replication.LevelQuorum)
		return err
	},
}

// fillQueue makes the writes of n to the given peers fail with a full queue for the given time.
func (n *node) fillQueue(ids string, d time.Duration) {
	until := time.Now().Add(d)
	setHook(n.peers, &n.peers.rejects, func(what, id string) error {
		if what == "write" && slices.Contains([]byte(ids), id[0]) && time.Now().Before(until) {
			return replication.ErrQueueFull
		}
		return nil
	})
}

func TestWriteWaitsForTheFullQueueOfAPeerThatItNeeds(t *testing.T) {
	for kind, write := range queuedWrites {
		for name, row := range map[string]struct {
			down        string
			full, waits time.Duration
			fails       bool
		}{
			"not needed":    {full: time.Hour},
			"needed":        {down: "c", full: 3 * time.Second, waits: 3 * time.Second},
			"full too long": {down: "c", full: time.Hour, waits: 4900 * time.Millisecond, fails: true},
		} {
			runInCluster(t, kind+" "+name, "abc", setup{}, func(t *testing.T, cl cluster) {
				a := cl["a"]
				a.members.live(row.down, false)
				a.fillQueue("b", row.full)
				began := time.Now()
				err := write(t.Context(), a, "1", []byte("value"))
				if took := time.Since(began); took < row.waits || took > row.waits+100*time.Millisecond {
					t.Errorf("the write took %v, want about %v", took, row.waits)
				}
				missed, _ := errors.AsType[*replication.QuorumError](err)
				isFull := func(c replication.Cause) bool { return errors.Is(c.Err, replication.ErrQueueFull) }
				if (err != nil) != row.fails || row.fails && !slices.ContainsFunc(missed.Causes, isFull) {
					t.Errorf("got the error %v, want a full queue: %t", err, row.fails)
				}
				a.wantNoneBlamed(t)
			})
		}
	}
}

func TestWriteWaitsForTheFullQueueOfTheLocalStore(t *testing.T) {
	for kind, write := range queuedWrites {
		runInCluster(t, kind, "abc", setup{ownBytes: 1 << 20}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.members.live("c", false)
			a.store.BeforeApply = func([]replication.Record) { time.Sleep(100 * time.Millisecond) } // the sync
			var clients sync.WaitGroup
			for _, key := range []string{"1", "2", "3", "4"} {
				clients.Go(func() {
					if err := write(t.Context(), a, key, make([]byte, 700<<10)); err != nil {
						t.Errorf("key %s: %v", key, err)
					}
				})
			}
			clients.Wait()
		})
	}
}

func TestWriteStopsWaitingForTheQueueOfAFailedPeer(t *testing.T) {
	for kind, write := range queuedWrites {
		runInCluster(t, kind, "abc", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.members.live("c", false)
			a.fillQueue("b", time.Hour)
			time.AfterFunc(time.Second, func() { a.members.live("b", false) })
			began := time.Now()
			if err := write(t.Context(), a, "1", nil); err == nil || time.Since(began) > 1100*time.Millisecond {
				t.Errorf("got the error %v after %v, want one after a second", err, time.Since(began))
			}
		})
	}
}

func TestWriteBackIsNotQueuedAfterItsDeadline(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.live("c", false)
		a.fillQueue("b", 2*time.Second)
		if err := queuedWrites["write-back"](replication.LimitDeadline(t.Context(), time.Second), a, "1", nil); err == nil {
			t.Error("the write-back succeeded")
		}
		cl.wantHeld(t, "9/1", "nothing", "b")
	})
}
