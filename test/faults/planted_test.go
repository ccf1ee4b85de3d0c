//go:build system

package faults

import (
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
)

// plant builds the program with the bug and returns its path.
func (b bug) plant(t *testing.T) string {
	t.Helper()
	root, dir := root(t), t.TempDir()
	source, text := b.spoil(t, root)
	spoiled, overlay, program := filepath.Join(dir, "spoiled.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "snakes")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {source: spoiled}})
	if err != nil {
		t.Fatal(err)
	}
	for path, content := range map[string][]byte{spoiled: []byte(text), overlay: replace} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("go", "build", "-overlay", overlay, "-o", program, "./cmd/snakes")
	cmd.Dir = root
	if said, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build with the bug: %v\n%s", err, said)
	}
	return program
}

// eachBug has find look for each bug in a cluster that has it, while the fault that shows it
// comes and goes.
func eachBug(t *testing.T, find func(t *testing.T, s *subject, f fault, b bug)) {
	t.Logf("-seed %d", *seed)
	for _, b := range bugs {
		t.Run(strings.ReplaceAll(b.name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			f := faultNamed(t, b.fault)
			f.mount, f.apart, f.load = b.mount, b.apart, cmp.Or(b.load, f.load)
			s := newSubject(t, f, cluster.Options{Binary: b.plant(t)})
			s.plain = cmp.Or(b.plain, s.plain)
			s.redis = history.Settings[b.plain].Redis || b.plain == "m"
			find(t, s, f, b)
		})
	}
}

// TestEachPlantedBugIsFound has the checker look at programs with a bug each. If it finds nothing
// wrong with one of them, it would not find a real one either.
func TestEachPlantedBugIsFound(t *testing.T) {
	eachBug(t, func(t *testing.T, s *subject, f fault, b bug) {
		for i := range b.within {
			r := s.runRound(f, *seed+uint64(i))
			if len(r.wrong) > 0 {
				t.Logf("found in round %d, seed %d: %s", i+1, r.seed, history.Summary(r.wrong[:1]))
				return
			}
		}
		t.Errorf("not found in %d rounds", b.within)
	})
}

// TestCheckFindsEachPlantedBug does the same with 'snakes check'.
func TestCheckFindsEachPlantedBug(t *testing.T) {
	eachBug(t, func(t *testing.T, s *subject, f fault, b bug) {
		result, err := s.runCheck(f, *seed, b.within)
		switch {
		case err != nil:
			t.Fatal(err)
		case len(result.Wrong) == 0 && result.Recovered:
			t.Fatalf("not found in %d faults", s.rounds)
		}
		t.Logf("found in fault %d, seed %d, recovered %t: %s", s.rounds, *seed, result.Recovered, history.Summary(result.Wrong))
	})
}
