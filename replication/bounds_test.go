package replication_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestSeatIsVacatedOnlyAfterALongAbsenceWithTooManyTombstones(t *testing.T) {
	const age = replication.DefaultTombstoneAge
	for _, row := range []struct {
		name       string
		tombstones int
		down       string
		absence    time.Duration
		vacated    bool
	}{
		{"long and many", 3, "c", age + 2*time.Minute, true},
		{"at the limit", 2, "c", 3 * age, false},
		{"a restart", 3, "c", age - time.Minute, false},
		{"live but behind", 3, "", 3 * age, false},
		{"no majority", 3, "bc", 3 * age, false},
	} {
		inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
			var vacated list[string]
			cl["a"].config.TombstoneLimit = func() uint64 { return 2 }
			cl["a"].config.Vacate = func(_ context.Context, id string) error { vacated.add(id); return nil }
			c := collect(t, cl)
			for i := range row.tombstones {
				c.put(t, "ab", tombstone(fmt.Sprint("k", i), at(-10+i)))
			}
			c.pull("b")
			c.a.members.live(row.down, false)
			time.Sleep(row.absence)
			if got := slices.Compact(vacated.all()); slices.Equal(got, []string{"c"}) != row.vacated || len(got) > 1 {
				t.Errorf("%s: vacated %v", row.name, got)
			}
			time.Sleep(2 * age)
			if got := c.Stats().Collected; got != 0 {
				t.Errorf("%s: %d tombstones were purged while the roster still has c", row.name, got)
			}
		})
	}
}

func TestTombstonesDoNotWaitForEarlierRounds(t *testing.T) {
	whileCollecting(t, "ab", func(t *testing.T, c *collecting) {
		for minute := range 40 {
			c.put(t, "ab", tombstone(fmt.Sprint("k", minute), at(60*minute)))
			c.pull("b")
			if got := c.a.store.TombstoneCount(); got > 12 || got < min(minute+1, 10) {
				t.Fatalf("minute %d: got %d tombstones, want those of the last 10 to 12 minutes", minute, got)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestRejectedWritesReachNoReplica(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cfg := cl["a"].config
		cfg.Admit = func(_ string, deleted bool) error {
			if deleted {
				return nil
			}
			return replication.ErrMemoryFull
		}
		n, ctx, level := made(t, cfg), t.Context(), replication.LevelDefault
		defer n.Close()
		errs := make(map[string]error)
		_, errs["put"] = n.Put(ctx, "k", nil, "", level)
		_, errs["put if"] = n.PutIf(ctx, "k", nil, "", level, func(replication.Meta) bool { return true })
		_, errs["update"] = n.Update(ctx, "k", level, func(r replication.Record) (replication.Record, bool) { return r, true })
		restore, err := n.Restore(ctx, replication.RestoreOptions{})
		if err != nil {
			t.Fatal(err)
		}
		errs["restore"] = restore.Apply(ctx, []replication.Record{record("k", "v", at(-1))})
		for op, err := range errs {
			if !errors.Is(err, replication.ErrMemoryFull) {
				t.Errorf("%s: got %v, want ErrMemoryFull", op, err)
			}
		}
		cl.wantHeld(t, "k", "nothing", "abc")
		if _, err := n.PutIf(ctx, "k", nil, "", level, func(replication.Meta) bool { return false }); !isCondition(err) {
			t.Errorf("a condition that does not hold: got %v, want a ConditionError", err)
		}
		if _, err := n.Delete(ctx, "k", level); err != nil {
			t.Errorf("an admitted delete: %v", err)
		}
	})
}

// expireIn stores values on all nodes that expire after ttl. Their dots start at first.
func (cl cluster) expireIn(t *testing.T, ttl time.Duration, first, count int) {
	for i := first; i < first+count; i++ {
		r := record(fmt.Sprint("k", i), "v", version.Version{Timestamp: at(0).Timestamp, Origin: 99, Counter: uint64(1 + i)})
		r.Ends = time.Now().Add(ttl).UnixMilli()
		cl.put(t, "abc", r)
	}
}

// slowStore takes 100 ms for each batch, whatever its size.
type slowStore struct{ replication.Store }

func (s slowStore) Apply(records []replication.Record) []replication.Outcome {
	time.Sleep(100 * time.Millisecond)
	return s.Store.Apply(records)
}

func TestBusyNodesExpireTheValuesThatAnotherLeaves(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].syncer(t) // b and c are live, but expire nothing
		for step := range 100 {
			cl.expireIn(t, time.Second, 20*step, 20)
			time.Sleep(150 * time.Millisecond)
		}
		if lag := cl["a"].ExpiryLag(); lag > 7*time.Second {
			t.Errorf("a value expired %v ago, want 7s at most", lag)
		}
	})
}
