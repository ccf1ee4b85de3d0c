//go:build system

package redis

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// runFeature uses a feature of a PHP framework on a node, and returns the outcome.
func runFeature(t *testing.T, n *cluster.Node, feature string) string {
	t.Helper()
	cluster.NeedPrograms(t, "php")
	script := "testdata/frameworks/multi_key.php"
	output, err := exec.CommandContext(t.Context(), "php", script, strconv.Itoa(n.Port), feature).CombinedOutput()
	if text := string(output); strings.Contains(text, "Failed opening required") || strings.Contains(text, `"Redis" not found`) {
		cluster.SkipMissing(t, "a PHP library is missing: %s", output)
	}
	if err != nil {
		t.Fatalf("%s: %v: %s", feature, err, output)
	}
	return string(output)
}

func TestFeaturesWhoseScriptsNeedSeveralKeysWork(t *testing.T) {
	t.Parallel()
	n := cluster.Start(t, 3).Node(0)
	for feature, want := range map[string]string{
		"symfony-tags":      "invalidated, cached: apple",
		"symfony-semaphore": "acquired",
		"laravel-funnel":    "acquired",
	} {
		if got := runFeature(t, n, feature); got != want {
			t.Errorf("%s: got %q, want %q", feature, got, want)
		}
	}
	if log := n.Log(); strings.Contains(log, "redis command rejected") {
		t.Errorf("want no rejection, got\n%s", log)
	}
}
