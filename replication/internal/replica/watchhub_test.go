package replica

import (
	"context"
	"io/fs"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// alone is the Members of a single-node cluster.
type alone struct{ quorum.Members }

func (alone) View() *quorum.View {
	return quorum.NewView(quorum.View{Self: "a", Cluster: "c1", Members: []quorum.Member{{ID: "a", Live: true, Synced: true}}, Rosters: [][]string{{"a"}}}, nil)
}

// forgetful is a State that keeps nothing.
type forgetful struct{ State }

func (forgetful) LoadState(string) ([]byte, error) { return nil, fs.ErrNotExist }

// Each step uses memory, even if it has no changes.
func TestWatchHubKeepsALimitedNumberOfSteps(t *testing.T) {
	for name, key := range map[string]string{"with changes": "foo", "without": "-/own"} {
		synctest.Test(t, func(t *testing.T) {
			r, err := New(Config{
				Store: new(storetest.Memory), State: forgetful{}, Members: alone{}, Clock: version.NewClock(nil, version.Timestamp{}), Origin: 1,
			}.WithDefaults())
			if err != nil {
				t.Fatal(err)
			}
			write := func(key string, second int) {
				v := version.Version{Wall: int64(second) * int64(time.Second), Origin: 2, Counter: uint64(second)}
				if out := r.Write([]kv.Record{{Key: key, Version: v}}); out[0].Err != nil {
					t.Fatal(out[0].Err)
				}
			}
			next := func(w *Watch) (Batch, error) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				return w.Next(ctx)
			}
			slow, err := r.Watch(Scope{}, nil)
			if err != nil {
				t.Fatal(err)
			}
			quick, err := r.Watch(Scope{}, nil)
			if err != nil {
				t.Fatal(err)
			}
			write("early", 1)
			for i := range maxSteps + 100 {
				write(key, 2+i)
				_, _ = next(quick) // there may be nothing to tell
			}
			if kept := len(r.watchHub.steps); kept != maxSteps {
				t.Errorf("%s: %d steps are kept, want %d", name, kept, maxSteps)
			}
			for {
				batch, err := next(slow)
				if err != nil || batch.Reset != "" {
					t.Fatalf("%s: a watch that needs older steps ends with reset %q, %v", name, batch.Reset, err)
				}
				if slices.ContainsFunc(batch.Changes, func(c kv.KeyVersion) bool { return c.Key == "early" }) {
					return
				}
			}
		})
	}
}

func TestWatchHubWakesOnlyMatchingWatches(t *testing.T) {
	names := []string{"", "a", "b", "ab", "ba", "abc"}
	for _, key := range names[1:] {
		idle := make(idleWatches)
		var watches []*Watch
		for _, name := range names {
			for _, isExact := range []bool{false, name != ""} {
				w := &Watch{scope: Scope{name, isExact}, delivered: new(seen.Set), wake: make(wait.Signal, 1)}
				watches = append(watches, w)
				idle.add(w)
			}
		}
		idle.wakeConcerned(&Step{Before: new(seen.Set), Changes: []kv.KeyVersion{{Key: key}}})
		for _, w := range watches {
			if isWoken := len(w.wake) > 0; isWoken != w.scope.contains(key) {
				t.Errorf("change of %s, scope %+v: woken is %v", key, w.scope, isWoken)
			}
		}
		idle.wakeAll(new(seen.Set))
		if len(idle) > 0 {
			t.Errorf("the index still has %v", idle)
		}
	}
}
