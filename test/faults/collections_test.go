//go:build system

package faults

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/collections"
	"github.com/protocol7/snakes/test/support/histories"
)

// TestCollectionsUnderFaults checks that concurrent commands on collections through all nodes lose
// no member and pop no element twice.
func TestCollectionsUnderFaults(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"kill -9 of one", "kill -9 of all", "short pauses", "one node partitioned"} {
		t.Run(strings.ReplaceAll(name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			f := faultNamed(t, name)
			s := newTestbed(t, f, cluster.Options{})
			s.load = new(history.Clients) // no other requests are pending
			for i := range max(2, *rounds) {
				if r := s.runCollectionRound(t, f, *seed+uint64(i)); len(r.violations) > 0 {
					t.Fatalf("seed %d: %s, history in %s:\n  %s",
						r.seed, r.what, saveHistory(t, f, r), histories.Summary(r.violations))
				}
			}
		})
	}
}

func (s *testbed) runCollectionRound(t *testing.T, f fault, seed uint64) report {
	const minAnswered = 50
	random := rand.New(rand.NewPCG(seed, 1))
	h := history.New()
	load := &collections.Workload{
		History: h, Nodes: s.nodes, Prefix: "r" + strconv.FormatUint(seed, 10), Pause: defaultPause, Seed: seed,
	}
	awaitAnswers := func() {
		target := h.Answered() + minAnswered
		s.Await(time.Minute, "the commands succeed", func() error {
			if n := h.Answered(); n < target {
				return fmt.Errorf("%d of %d have been answered", n, target)
			}
			return nil
		})
	}
	load.Start()
	defer load.Stop()
	awaitAnswers()
	active := f.inject(s, random)
	time.Sleep(draw(random, f.hold))
	active.heal()
	awaitAnswers()
	load.Stop()

	_, err := s.settleIn(settleLimit)
	cluster.Must(t, err)
	var final map[string][]uint64
	s.Await(time.Minute, "the collections can be read", func() (err error) { // a pooled connection may be stale
		final, err = load.Final(random.IntN(members))
		return err
	})
	t.Logf("seed %d: %s: %d of %d operations were answered", seed, active.what, h.Answered(), h.Len())
	return report{seed: seed, what: active.what, history: h, violations: collections.Check(h.Operations, final)}
}
