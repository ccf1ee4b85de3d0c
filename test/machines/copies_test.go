//go:build e2e

package machines_test

import (
	"testing"

	"github.com/protocol7/snakes/test/machines"
)

// Machines on one switch that were cloned from one image share a node id, and must still find each
// other. The image may come from a node that searched for others and found none.
func TestCopiesOnOneNetworkFindEachOther(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"of a cluster of one": nil, "of a node without a cluster": {"--join", "mdns"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := machines.New(t)
			m.Start(0, args...)
			m.Node(0).Stop()
			image := m.Node(0).CopyData()
			for i, n := range m.Nodes() {
				if i > 0 {
					n.RestoreData(image)
				}
				m.Launch(i, "--join", "mdns")
			}
			m.AwaitMembers(patience)
			m.AwaitWrites(patience)
		})
	}
}
