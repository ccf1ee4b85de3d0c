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

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/histories"
)

var (
	rounds     = flag.Int("rounds", 0, "number of rounds of each fault; 0 means one")
	seed       = flag.Uint64("seed", cluster.Seed(), "seed of the first round; by default RAPID_SEED, or a fixed seed")
	duration   = flag.Duration("duration", 0, "minimum time for which each fault is repeated, regardless of -rounds")
	historyDir = flag.String("histories", filepath.Join(os.TempDir(), "snakes-histories"),
		"directory for the histories of failed rounds")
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
		// Clusters wait most of the time. The command line overrides this default.
		_ = flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0)))
	}
	flag.Parse()
	os.Exit(cluster.Main(m))
}

func allFaults() []fault {
	return slices.Concat(processFaults, phaseFaults, networkFaults, diskFaults, clockFaults, replicaFaults)
}

// runFaults injects each fault into a cluster under load and checks everything that the clients
// saw.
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
			s := newTestbed(t, f, cluster.Options{})
			for i := 0; i < max(1, *rounds) || time.Since(began) < *duration; i++ {
				r := s.runRound(f, *seed+uint64(i))
				sum.addRound(r)
				t.Logf("round %d, seed %d: %s: %d operations, %d failed, error window %v, recovered after %v",
					i, r.seed, r.what, r.operations, len(r.failed),
					r.window.Round(time.Millisecond), r.recovery.Round(time.Millisecond))
				if len(r.failed) > 0 && len(r.violations) == 0 {
					t.Logf("failed while several nodes were affected, history in %s: %v", saveHistory(t, f, r), r.failed[0])
				}
				if len(r.violations) > 0 {
					t.Fatalf("seed %d: %s: %d violations, history in %s:\n  %s",
						r.seed, r.what, len(r.violations), saveHistory(t, f, r), histories.Summary(r.violations))
				}
			}
		})
	}
}

// faultNamed returns a fault by its name, and skips the test if this machine cannot inject it.
func faultNamed(t *testing.T, name string) fault {
	t.Helper()
	faults := append(allFaults(), longPartitionOfAll)
	i := slices.IndexFunc(faults, func(f fault) bool { return f.name == name })
	if i < 0 {
		cluster.SkipMissing(t, "the fault %q is not available on this system", name)
	}
	needs(t, faults[i])
	return faults[i]
}

// needs skips the test if this machine lacks a requirement of the fault.
func needs(t *testing.T, f fault) {
	t.Helper()
	if f.needs != nil {
		if err := f.needs(); err != nil {
			cluster.SkipMissing(t, "this fault cannot be injected: %v", err)
		}
	}
}

// saveHistory saves the history of a failed round, and returns the path of the file or an error
// message.
func saveHistory(t *testing.T, f fault, r report) string {
	t.Helper()
	path := filepath.Join(*historyDir, fmt.Sprintf("%s-%d.jsonl", strings.ReplaceAll(f.name, " ", "-"), r.seed))
	if err := os.MkdirAll(*historyDir, 0o755); err != nil {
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
