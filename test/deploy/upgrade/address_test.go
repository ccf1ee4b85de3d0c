//go:build system

package upgrade

import (
	"testing"

	"github.com/protocol7/snakes/test/machines"
)

// A memberlist refuses another address of a node that it takes for alive, in the release before
// this one too.
func TestTheReleaseBeforeFollowsAMemberToAnotherAddress(t *testing.T) {
	old := before.build(t)
	m := machines.New(t)
	m.Node(1).Binary = old
	m.StartAll()
	m.Unplug(2)
	m.Plug(2, "10.77.0.77")
	m.AwaitMembers(patience)
	m.AwaitWrites(patience)
}
