//go:build system

package power

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

var (
	rounds = flag.Int("rounds", 100, "number of rounds, half with each set of mount options; 5% more run behind FUSE")
	seed   = flag.Uint64("seed", cluster.Seed(), "seed of the first round; by default RAPID_SEED, or a fixed seed")
)

func TestMain(m *testing.M) {
	if os.Getenv(programVariable) != "" {
		runtime.LockOSThread()
		fmt.Fprintln(os.Stderr, becomeNode())
		os.Exit(1)
	}
	volume.PrivateMounts()
	flag.Parse()
	os.Exit(cluster.Main(m))
}

// late makes ext4 write files back as late as possible.
var late = mount{options: "noauto_da_alloc"}

func TestAPowerCutLosesNothingAcknowledged(t *testing.T) {
	mounts := map[string]mount{"default mount": {}, "noauto_da_alloc": late, "behind a FUSE server": {options: late.options, mirrored: true}}
	for name, d := range mounts {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, d, "data")
			start := time.Now()
			rounds := *rounds / 2
			if d.mirrored {
				rounds = max(1, rounds/10) // they take longer
			}
			for i := range rounds {
				p := drawPlan(*seed + uint64(i))
				if err := r.runRound(p); err != nil {
					t.Fatalf("round %d of -seed %d: %v: %v", i+1, *seed, p, err)
				}
			}
			syncs, _ := r.stopCounting()
			t.Logf("seed %d: %d rounds with %d cuts in %v, %d writes acknowledged, none lost; syncs: %v",
				*seed, rounds, r.cuts, time.Since(start).Round(time.Millisecond), r.writes, syncs)
			if r.writes == 0 || syncs["syncall keys"] == 0 && rounds >= 10 && !d.mirrored {
				t.Error("there were no writes, or no checkpoints")
			}
		})
	}
}

// maxRounds is the limit of rounds for finding a mutant. Most are found in the first few, depending
// on the load of the machine.
const maxRounds = 100

// mutants are syncs whose absence the rig must detect.
var mutants = []struct {
	name  string
	kinds []string
	empty bool // each round starts with an empty directory
}{
	{"entries of the journal", []string{"sync journal/0*"}, false},
	{"content of a segment", []string{"sync journal/spare*"}, false},
	{"names of segments", []string{"syncdir journal"}, false},
	{"files at a checkpoint", []string{"syncall keys"}, false},
	{"state files", []string{"sync tmp/*-state"}, true},
	{"format", []string{"sync format.new"}, true},
	{"node id", []string{"sync tmp/*-node"}, true},
	{"all files", []string{"sync *", "sync */*"}, false},
	{"all names", []string{"syncdir *"}, false},
}

// TestEachMissingSyncIsNoticed skips syncs without the node's knowledge, and requires a loss of
// data. A rig that misses such a loss would miss a real one too.
func TestEachMissingSyncIsNoticed(t *testing.T) {
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			r := newRig(t, late, "data")
			r.skipSync = func(s step) bool {
				return slices.ContainsFunc(m.kinds, func(kind string) bool { return moment{kind: kind}.matches(s) })
			}
			for i := range maxRounds {
				p := drawPlan(*seed + uint64(i))
				p.empty = p.empty || m.empty
				err := r.runRound(p)
				if err == nil {
					continue
				}
				_, skipped := r.stopCounting()
				if errors.Is(err, errRig) || errors.Is(err, errDataLoss) && skipped == 0 {
					t.Fatalf("round %d of seed %d failed for another reason, after %d skipped syncs: %v",
						i+1, *seed, skipped, err)
				}
				if errors.Is(err, errDataLoss) {
					t.Logf("noticed in round %d of seed %d: %.300v", i+1, *seed, err)
					return
				}
				t.Logf("round %d does not count, and the search continues with an empty directory: %.300v", i+1, err)
				cluster.Must(t, r.reset())
			}
			_, skipped := r.stopCounting()
			t.Errorf("no data was lost in %d rounds with %d writes and %d skipped syncs", maxRounds, r.writes, skipped)
		})
	}
}

// TestTheNameOfANewDataDirectoryIsSynced also covers newly created parent directories. It counts
// the syncs, because ext4 compensates for them and no power cut would show that they are missing.
func TestTheNameOfANewDataDirectoryIsSynced(t *testing.T) {
	r := newRig(t, mount{}, "above/data")
	if err := r.startNode(drawPlan(*seed), nil); err != nil {
		t.Fatal(err)
	}
	syncs, _ := r.stopCounting()
	for _, parent := range []string{"syncdir ..", "syncdir ../.."} {
		if syncs[parent] == 0 {
			t.Errorf("the node was ready without %q; its syncs: %v", parent, syncs)
		}
	}
}
