package replication_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Nodes a, d and e, a majority of five, accepted a write while b and c were absent. Before d and e
// are both removed, b and c must have the write, because they form a quorum of the remaining three.
func TestAwaitSafeRemovalWaitsForTheRemainingMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, asked := range []string{"a", "b"} { // one that has the write, and one that does not
			cl := newCluster(t, "abcde", setup{})
			cl.put(t, "ade", record("foo", "bar", at(-9)))
			stuck := errors.New("pull is stuck")
			for _, id := range []string{"a", "b", "c"} {
				cl[id].peers.set("de", refuses)
				cl[id].peers.lost = func(_ context.Context, what, _ string) error {
					if what == "open" {
						return stuck
					}
					return nil
				}
				cl[id].monitor(t)
			}
			time.Sleep(5 * time.Second)
			wantWait := func(lacking string) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				if err := cl[asked].Monitor.AwaitSafeRemoval(ctx); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("%s, while %s lack a write: got %v, want the context's error", asked, lacking, err)
				}
			}
			wantWait("b and c")
			for _, id := range []string{"b", "c"} {
				pull(cl[id].store, cl["a"].store)
			}
			if err := cl[asked].Monitor.AwaitSafeRemoval(t.Context()); err != nil {
				t.Errorf("%s, when all have it: got %v", asked, err)
			}
			cl.put(t, "cde", record("new", "bar", at(-8))) // which c has yet to report
			wantWait("a and b")
		}
	})
}

// The removal of one of three members never waits, because the other two are in every quorum.
func TestAwaitSafeRemovalDoesNotWaitForOneOfThree(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "a", record("foo", "bar", at(-9)))
		began := time.Now()
		if err := cl["b"].Monitor.AwaitSafeRemoval(t.Context()); err != nil || time.Since(began) > 0 {
			t.Errorf("got %v after %v, want nil at once", err, time.Since(began))
		}
	})
}
