//go:build system

package redis

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/release"
)

// Release 1.1.0 has no commands for collections, but stores and replicates them like any other value.
func TestCollectionsSurviveAMixedClusterAndADowngrade(t *testing.T) {
	earlier, _, err := release.Build(t.Context(), "1.1.0", t.TempDir())
	if errors.Is(err, release.ErrNoHistory) {
		cluster.SkipMissing(t, "%v", err)
	}
	cluster.Must(t, err)
	nodes := cluster.New(t, cluster.Options{Nodes: 3})
	nodes.Node(1).Binary, nodes.Node(2).Binary = earlier, earlier
	nodes.Start()
	switchable, old := nodes.Node(0), nodes.Node(1)
	switchTo := func(binary string) {
		switchable.Stop()
		switchable.Binary = binary
		switchable.Start()
		nodes.AwaitMembers(time.Minute)
		nodes.AwaitConverged(time.Minute)
	}

	writeSamples(t, switchable)
	wantSamplesOverHTTP(t, old)
	c := connectTo(t, old)
	if _, err := c.Do("hset", "hash", "name", "bob"); err == nil || !strings.Contains(err.Error(), "unknown command") {
		t.Errorf("HSET at the earlier release: got %v, want an unknown command", err)
	}
	doOrRetry(t, c, "expire", "hash", "200000") // rewrites the record
	wantSamples(t, switchable)

	switchTo(earlier)
	wantSamplesOverHTTP(t, switchable)
	switchTo(cluster.Binary(t))
	wantSamples(t, switchable)
}

// From 1.2.0 on, nodes of each release read the collections that nodes of the other wrote.
func TestReleasesReadEachOthersCollections(t *testing.T) {
	for _, r := range release.Since("1.2.0") {
		t.Run(r.Version, func(t *testing.T) {
			earlier, _, err := release.Build(t.Context(), r.Version, t.TempDir())
			if errors.Is(err, release.ErrNoHistory) {
				cluster.SkipMissing(t, "%v", err)
			}
			cluster.Must(t, err)
			for writer, name := range []string{"written by the old node", "written by a new node"} {
				t.Run(name, func(t *testing.T) {
					nodes := cluster.New(t, cluster.Options{Nodes: 3})
					nodes.Node(0).Binary = earlier
					nodes.Start()
					writeSamples(t, nodes.Node(writer))
					for _, n := range nodes.Nodes() {
						wantSamples(t, n)
					}
				})
			}
		})
	}
}
