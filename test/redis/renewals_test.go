//go:build system

package redis

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/release"
)

// Release 1.2.0 knows neither the message nor the journal entry of a renewal.
func TestRenewalsSurviveAMixedClusterAndADowngrade(t *testing.T) {
	earlier, _, err := release.Build(t.Context(), "1.2.0", t.TempDir())
	if errors.Is(err, release.ErrNoHistory) {
		cluster.SkipMissing(t, "%v", err)
	}
	cluster.Must(t, err)
	nodes := cluster.New(t, cluster.Options{Nodes: 3})
	nodes.Node(2).Binary = earlier
	nodes.Start()
	coordinator := nodes.Node(0)
	switchable := nodes.Node(1)
	value := strings.Repeat("session ", 2<<10)
	c := connectTo(t, coordinator)
	doOrRetry(t, c, "set", "session", value, "ex", "1000")

	nodes.Await(time.Minute, "a renewal in the journal", func() error {
		doOrRetry(t, c, "getex", "session", "ex", "2000")
		format, err := os.ReadFile(filepath.Join(switchable.Data, "format"))
		if string(format) != "snakes data format 3\n" {
			return fmt.Errorf("the format is %q, %v", format, err)
		}
		return nil
	})
	nodes.AwaitConverged(time.Minute)
	checkOwnCopy := func(n *cluster.Node) {
		nodes.Await(time.Minute, "the value", func() error {
			return n.Get("session?r=one").Expect(http.StatusOK, value)
		})
		if strings.Contains(n.Log(), "corrupt") {
			t.Fatalf("%v reports corruption:\n%s", n, n.Log())
		}
	}
	for _, n := range nodes.Nodes() {
		checkOwnCopy(n)
	}

	switchable.Kill()
	switchable.Binary = earlier
	switchable.Launch()
	const rejection = `has format "snakes data format 3"`
	if code := switchable.AwaitExit(time.Minute); code == 0 || !strings.Contains(switchable.Log(), rejection) {
		t.Fatalf("1.2.0 exited with code %d, want an error about the format:\n%s", code, switchable.Log())
	}
	switchable.Binary = cluster.Binary(t)
	switchable.Start()
	checkOwnCopy(switchable)
	switchable.Stop()

	// Without snapshots, 1.2.0 replays all segments.
	for _, snapshot := range []string{"index-a", "index-b"} {
		cluster.Must(t, os.Remove(filepath.Join(switchable.Data, snapshot)))
	}
	switchable.Binary = earlier
	switchable.Start()
	checkOwnCopy(switchable)
	doOrRetry(t, c, "getex", "session", "ex", "3000")
	nodes.AwaitConverged(time.Minute)
	checkOwnCopy(switchable)
}
