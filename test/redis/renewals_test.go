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

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/release"
)

// A crash leaves renewals in the journal, in data format 3. Each release must replay those of the other.
func TestRenewalsSurviveAMixedClusterAndADowngrade(t *testing.T) {
	earlier, _, err := release.Build(t.Context(), release.Previous().Version, t.TempDir())
	if errors.Is(err, release.ErrNoHistory) {
		cluster.SkipMissing(t, "%v", err)
	}
	cluster.Must(t, err)
	nodes := cluster.New(t, cluster.Options{Nodes: 3})
	nodes.Node(2).Binary = earlier
	nodes.Start()
	coordinator := nodes.Node(0)
	value := strings.Repeat("session ", 2<<10)
	cluster.Must(t, coordinator.Retry(http.MethodPut, "/session?ttl=1000s", value).Expect(http.StatusCreated))

	for _, n := range nodes.Nodes() {
		nodes.Await(time.Minute, "a renewal in the journal", func() error {
			cluster.Must(t, coordinator.Retry(http.MethodPut, "/session?value=keep&ttl=200000s", "").Expect(http.StatusCreated))
			format, err := os.ReadFile(filepath.Join(n.Data, "format"))
			if string(format) != "snakes data format 3\n" {
				return fmt.Errorf("the format is %q, %v", format, err)
			}
			return nil
		})
	}
	nodes.AwaitConverged(time.Minute)
	want := coordinator.Get("session").Header.Get("ETag")
	for _, n := range nodes.Nodes() {
		n.Kill()
	}

	// Each node runs alone, so that it cannot copy the value from another one.
	for i, binary := range map[int]string{1: earlier, 2: cluster.Binary(t)} {
		n := nodes.Node(i)
		n.Binary = binary
		n.Launch()
		nodes.Await(time.Minute, "the renewed value", func() error {
			got := n.Get("session?r=one")
			if tag := got.Header.Get("ETag"); tag != want {
				return fmt.Errorf("got %v with the ETag %s, want %s", got, tag, want)
			}
			return got.Expect(http.StatusOK, value)
		})
		if strings.Contains(n.Log(), "corrupt") {
			t.Fatalf("%v reports corruption:\n%s", n, n.Log())
		}
		n.Stop()
	}
}
