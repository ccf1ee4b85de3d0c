package seed

import (
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestPropertyTestsUseTheSeed(t *testing.T) {
	if got, want := flag.Lookup("rapid.seed").Value.String(), fmt.Sprint(cluster.Seed()); got != want || got == "0" {
		t.Errorf("rapid.seed is %s, want %s and not 0, which selects a random seed", got, want)
	}
}

func TestEachSeedHasASeriesOfItsOwn(t *testing.T) {
	for text, want := range map[string][]uint64{"": {0, 1}, "1": {0, 1}, "2": {1 << 20, 1<<20 + 1}} {
		t.Setenv("RAPID_SEED", text)
		if got := slices.Collect(Series(2)); !slices.Equal(got, want) {
			t.Errorf("RAPID_SEED=%s: got %v, want %v", text, got, want)
		}
	}
}

func TestEveryPackageWithPropertyTestsImportsThisOne(t *testing.T) {
	const self = "github.com/protocol7/snakes/test/support/seed"
	cluster.TrackSources(t)
	out, err := exec.Command("go", "list", "-tags=e2e,system", "-f", `{{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}}`, "../../../...").Output()
	cluster.Must(t, err)
	found := 0
	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		if !slices.Contains(paths, "pgregory.net/rapid") {
			continue
		}
		found++
		if !slices.Contains(paths, self) {
			t.Errorf("the tests of %s use random seeds: add import _ %q to one of them", paths[0], self)
		}
	}
	if found == 0 {
		t.Error("found no package with property tests")
	}
}
