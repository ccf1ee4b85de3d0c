//go:build system

package upgrade

import (
	"testing"

	"github.com/protocol7/snakes/test/machines"
	"github.com/protocol7/snakes/test/support/release"
)

// memberlist rejects a new address for a node that it considers alive, in the previous release too.
func TestTheReleaseBeforeFollowsAMemberToAnotherAddress(t *testing.T) {
	old := build(t, release.Previous().Version)
	m := machines.New(t)
	m.Node(1).Binary = old
	m.StartAll()
	m.Unplug(2)
	m.Plug(2, "10.77.0.77")
	m.AwaitMembers(patience)
	m.AwaitWrites(patience)
}
