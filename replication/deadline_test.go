package replication_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

var errClientLeft = errors.New("the client has left")

// leavingClient abandons its request after a number of checks.
type leavingClient struct{ checksLeft atomic.Int64 }

func (c *leavingClient) CheckAbandoned(time.Time) error {
	if c.checksLeft.Add(-1) < 0 {
		return errClientLeft
	}
	return nil
}

func (c *leavingClient) HasHungUp() bool { return c.checksLeft.Load() < 0 }

// startRequest returns the context of a request whose client leaves after the given number of steps.
func startRequest(t *testing.T, steps int64) context.Context {
	t.Helper()
	client := new(leavingClient)
	client.checksLeft.Store(1 + steps)
	ctx, err := replication.StartRequest(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	return ctx
}

func TestLongOperationsOutliveTheDeadlineOnlyWhileTheirClientStays(t *testing.T) {
	const keys = 1500
	records := make([]replication.Record, keys)
	for i := range records {
		v := at(-1)
		v.Counter = uint64(i + 1)
		records[i] = record(fmt.Sprint("k", i), "v", v)
	}
	restore := func(options replication.RestoreOptions) func(context.Context, *node) {
		return func(ctx context.Context, n *node) {
			r, err := n.Restore(ctx, options)
			for from := 0; err == nil && from < keys; from += 500 {
				err = r.Apply(ctx, records[from:from+500])
			}
		}
	}
	for _, test := range []struct {
		name    string
		deletes bool
		run     func(context.Context, *node)
	}{
		{"prefix delete", true, func(ctx context.Context, n *node) {
			_, _, _ = n.DeletePrefix(ctx, replication.PrefixDeletion{})
		}},
		{"restore", false, restore(replication.RestoreOptions{})},
		{"restore as new", false, restore(replication.RestoreOptions{AsNew: true})},
	} {
		for _, steps := range []int64{1, keys} {
			// Three writes in a row take longer than the deadline of the request.
			slowDisks := setup{store: func(_ string, s replication.Store, _ *version.Clock) replication.Store {
				s.(*storetest.Memory).BeforeApply = func([]replication.Record) { time.Sleep(replication.RequestTimeout * 2 / 5) }
				return s
			}}
			runInCluster(t, fmt.Sprint(test.name, " for ", steps), "a", slowDisks, func(t *testing.T, cl cluster) {
				n := cl["a"]
				if test.deletes {
					n.store.Apply(records)
				}
				test.run(startRequest(t, steps), n)
				done := 0
				for _, r := range records {
					if hasValue := n.holds(r.Key) == "v"; hasValue != test.deletes {
						done++
					}
				}
				if (done == keys) != (steps == keys) {
					t.Errorf("%d of %d keys were written for a client that stays for %d steps", done, keys, steps)
				}
			})
		}
	}
}

func TestUpdateIsNotProposedAgainAfterItsDeadline(t *testing.T) {
	// The replicas take 4 s to reject the first proposal, because they have promised a higher ballot.
	var proposals atomic.Int64
	rejectsFirst := setup{store: func(id string, s replication.Store, _ *version.Clock) replication.Store {
		s.(*storetest.Memory).BeforeApply = func(records []replication.Record) {
			if proposals.Add(1) == 1 {
				time.Sleep(4 * time.Second)
				higher := records[0].Version
				higher.Wall += 1000
				s.PromiseAll([]replication.PromiseRequest{{Key: "k", Version: higher}})
			}
		}
		return s
	}}
	inCluster(t, "a", rejectsFirst, func(t *testing.T, cl cluster) {
		ctx := startRequest(t, 0)
		time.Sleep(4 * time.Second)
		_, err := cl["a"].PutIf(ctx, "k", []byte("v"), "", replication.LevelDefault, absent)
		if !errors.Is(err, replication.ErrDeadline) {
			t.Errorf("got %v, want ErrDeadline", err)
		}
		cl.wantHeld(t, "k", "nothing", "a")
	})
}
