//go:build system

package redis

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/cluster"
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

func TestSymfonyInvalidatesTagsWithNonAtomicScripts(t *testing.T) {
	t.Parallel()
	nodes := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--multi-key", "non-atomic"}})
	nodes.Start()
	n := nodes.Node(0)
	if got, want := runFeature(t, n, "symfony-tags"), "invalidated, cached: apple"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if log := n.Log(); strings.Contains(log, "redis command rejected") {
		t.Errorf("want no rejection, got\n%s", log)
	}
}

func TestStatusShowsApplicationsThatNeedSeveralKeys(t *testing.T) {
	t.Parallel()
	for feature, want := range map[string]string{
		"symfony-tags":      "failed, cached: hat coat apple",
		"symfony-semaphore": "CROSSSLOT",
		"laravel-funnel":    "CROSSSLOT",
	} {
		t.Run(feature, func(t *testing.T) {
			n := cluster.Start(t, 1).Node(0)
			if got := runFeature(t, n, feature); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			status, err := n.Snakes(t, "status")
			if err != nil || !strings.Contains(status, "EVAL") || !strings.Contains(status, "atomic database") {
				t.Errorf("want a status that names EVAL and atomic databases, got %v:\n%s", err, status)
			}
		})
	}
}
