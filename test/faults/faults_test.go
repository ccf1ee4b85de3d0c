//go:build e2e || system

package faults

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
)

var (
	rounds    = flag.Int("rounds", 0, "number of rounds of each fault; 0 means one")
	seed      = flag.Uint64("seed", cluster.Seed(), "what the rounds are drawn from: round i from the seed and i; by default RAPID_SEED, or a fixed seed")
	duration  = flag.Duration("duration", 0, "how long each fault goes on with more rounds, whatever -rounds says")
	histories = flag.String("histories", filepath.Join(os.TempDir(), "snakes-histories"), "directory for the histories of rounds that went wrong")
)

func TestMain(m *testing.M) {
	if os.Getenv(programVariable) != "" {
		if err := becomeNode(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	privateMounts()
	if !cluster.RaceEnabled() {
		_ = flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))) // clusters wait most of the time; the command line wins
	}
	flag.Parse()
	os.Exit(cluster.Main(m))
}

func allFaults() []fault {
	return slices.Concat(processFaults, phaseFaults, networkFaults, diskFaults, clockFaults)
}

// runFaults injects each fault into a cluster under load and checks everything that the clients saw.
func runFaults(t *testing.T, faults []fault) {
	commit := commitOf()
	t.Logf("-seed %d, commit %s", *seed, commit)
	for _, f := range faults {
		t.Run(strings.ReplaceAll(f.name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			needs(t, f)
			sum := result{commit: commit, fault: f.name, seed: *seed}
			began := time.Now()
			defer func() { t.Log(sum) }()
			s := newSubject(t, f, cluster.Options{})
			for i := 0; i < max(1, *rounds) || time.Since(began) < *duration; i++ {
				r := s.runRound(f, *seed+uint64(i))
				sum.addRound(r)
				t.Logf("round %d, seed %d: %s: %d operations, %d failed, error window %v, recovered after %v", i, r.seed, r.what, r.operations,
					len(r.failed), r.window.Round(time.Millisecond), r.recovery.Round(time.Millisecond))
				if len(r.failed) > 0 && len(r.wrong) == 0 {
					t.Logf("not answered well while several nodes were hit, history in %s: %v", keep(t, f, r), r.failed[0])
				}
				if len(r.wrong) > 0 {
					t.Fatalf("seed %d: %s: %d violations, history in %s:\n  %s", r.seed, r.what, len(r.wrong), keep(t, f, r), history.Summary(r.wrong))
				}
			}
		})
	}
}

// faultNamed returns one of the faults, and skips a test on a machine that lacks what it needs.
func faultNamed(t *testing.T, name string) fault {
	t.Helper()
	i := slices.IndexFunc(allFaults(), func(f fault) bool { return f.name == name })
	if i < 0 {
		cluster.SkipMissing(t, "%s is no fault on this system", name)
	}
	needs(t, allFaults()[i])
	return allFaults()[i]
}

// needs skips a test on a machine that lacks what a fault needs.
func needs(t *testing.T, f fault) {
	t.Helper()
	if f.needs != nil {
		if err := f.needs(); err != nil {
			cluster.SkipMissing(t, "this fault lacks %v", err)
		}
	}
}

// keep writes the history of a round that went wrong to a file and returns its name.
func keep(t *testing.T, f fault, r report) string {
	t.Helper()
	path := filepath.Join(*histories, fmt.Sprintf("%s-%d.jsonl", strings.ReplaceAll(f.name, " ", "-"), r.seed))
	if err := os.MkdirAll(*histories, 0o755); err != nil {
		return err.Error()
	}
	file, err := os.Create(path)
	if err != nil {
		return err.Error()
	}
	defer file.Close()
	if err := r.history.Save(file); err != nil {
		return err.Error()
	}
	return path
}
