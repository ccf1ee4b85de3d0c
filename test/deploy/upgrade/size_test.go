//go:build system

package upgrade

import (
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// An autoscaling group upgrades by replacing its machines, so at first only the new ones have the flag.
func TestNewNodesWithAClusterSizeReplaceThoseOfThePreviousRelease(t *testing.T) {
	t.Parallel()
	replaceOldNodes(t, buildPrevious(t))
}

func replaceOldNodes(t *testing.T, oldBinary string) {
	s := newStory(t, oldBinary)
	s.Start()
	s.use("before the replacements")
	for i, old := range s.Nodes() {
		if i%2 == 0 {
			old.Stop()
		}
		next := s.AddNode("--cluster-size", "3")
		next.Binary = cluster.Binary(t)
		next.Start("--join", s.Running()[0].Addr())
		s.AwaitMembers(patience)
		if old.Running() {
			old.Kill()
			s.AwaitMembers(patience)
		}
		s.check("after replacing " + old.Name)
	}
}

// Members of either release promote, replace and remove those of the other.
func TestMixedClusterGrowsAndShrinks(t *testing.T) {
	t.Parallel()
	old := buildPrevious(t)
	s := newStory(t, old)
	s.Node(1).Binary = cluster.Binary(t)
	s.Start()
	s.use("before the changes")
	for _, binary := range []string{old, cluster.Binary(t)} {
		n := s.AddNode()
		n.Binary = binary
		n.Launch("--join", s.Node(0).Addr())
	}
	s.AwaitMembers(patience)
	s.check("after growing to five")

	replaced := s.Node(2)
	replaced.Kill()
	replaced.Wipe()
	replaced.Binary = cluster.Binary(t)
	replaced.Start("--join", s.Node(0).Addr())
	s.AwaitMembers(patience)
	s.check("after a replacement")

	for _, n := range s.Nodes()[3:] {
		if output, err := n.Exec(cluster.Binary(t), "leave", "--yes"); err != nil {
			t.Fatalf("leave of %s: %v: %s", n, err, output)
		}
		n.AwaitExit(patience)
	}
	s.AwaitMembers(patience)
	s.check("after shrinking to three")
}
