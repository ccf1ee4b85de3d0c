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

	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/volume"
)

var (
	rounds = flag.Int("rounds", 100, "how many rounds, half of them with each kind of mount, and a twentieth more behind a FUSE server")
	seed   = flag.Uint64("seed", cluster.Seed(), "what the rounds are drawn from; by default RAPID_SEED, or a fixed seed")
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

// late writes files out no sooner than it must.
var late = sight{options: "noauto_da_alloc"}

func TestAPowerCutLosesNothingAcknowledged(t *testing.T) {
	for name, d := range map[string]sight{"default mount": {}, "noauto_da_alloc": late, "behind a FUSE server": {late.options, true}} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, d, "data")
			start, rounds := time.Now(), *rounds/2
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

// enough rounds find each mutant, most of them in the first few. How soon depends on what else
// the machine does.
const enough = 100

// mutants are syncs that the rig finds missing.
var mutants = []struct {
	name  string
	kinds []string
	anew  bool // each round begins with an empty directory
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

// TestEachMissingSyncIsNoticed has nodes believe in syncs that are not done. If nothing is wrong
// after that, the rig would not find a loss either.
func TestEachMissingSyncIsNoticed(t *testing.T) {
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			r := newRig(t, late, "data")
			r.lies = func(s step) bool {
				return slices.ContainsFunc(m.kinds, func(kind string) bool { return moment{kind: kind}.matches(s) })
			}
			for i := range enough {
				p := drawPlan(*seed + uint64(i))
				p.anew = p.anew || m.anew
				if err := r.runRound(p); err != nil {
					if _, lied := r.stopCounting(); lied == 0 || errors.Is(err, errRig) {
						t.Fatalf("round %d of seed %d failed for another reason, after %d syncs were left out: %v", i+1, *seed, lied, err)
					}
					t.Logf("noticed in round %d of seed %d: %.300v", i+1, *seed, err)
					return
				}
			}
			_, lied := r.stopCounting()
			t.Errorf("nothing was noticed in %d rounds with %d writes, though %d syncs were left out", enough, r.writes, lied)
		})
	}
}

// TestTheNameOfANewDataDirectoryIsSynced, and those of the directories above it that were not
// there. ext4 makes up for these syncs, so that no cut can show that they are missing.
func TestTheNameOfANewDataDirectoryIsSynced(t *testing.T) {
	r := newRig(t, sight{}, "above/data")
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
