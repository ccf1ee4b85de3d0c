//go:build system

package upgrade

import (
	"testing"

	"github.com/protocol7/snakes/test/cluster"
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
