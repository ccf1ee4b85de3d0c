//go:build system

package upgrade

import (
	"errors"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

func TestNodeIDsInAMixedCluster(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	old, current := c.Node(0), c.Node(1)
	old.Binary = build(t, "1.14.0")
	c.Start()
	c.AwaitMembers(patience)
	connect := func(n *cluster.Node) (*client.Client, string) {
		to, err := client.New(client.Config{Servers: []string{n.Addr()}})
		cluster.Must(t, err)
		t.Cleanup(to.Close)
		members, err := to.Members(t.Context())
		cluster.Must(t, err)
		return to, members.SelfID
	}
	toOld, oldID := connect(old)
	toCurrent, currentID := connect(current)

	_, err := toCurrent.OnNode(oldID).Drain(t.Context())
	if !errors.Is(err, client.ErrWrongNode) || !strings.Contains(err.Error(), old.Addr()) {
		t.Errorf("a request for the old node at the new one: got %v, want the old node's address", err)
	}
	if begun, err := toOld.OnNode(currentID).Undrain(t.Context()); err != nil || begun.ID != oldID {
		t.Errorf("a request for the new node at the old one: got %+v, %v; want the old node's id", begun, err)
	}
	cluster.Must(t, old.Do(http.MethodGet, "/-/ui/undrain?member="+currentID, "").Expect(http.StatusOK))
	cluster.Must(t, old.Do(http.MethodPost, "/-/ui/undrain", "node="+currentID).Expect(http.StatusOK))

	// Each command removes a node of the other release.
	for program, n := range map[string]*cluster.Node{old.Binary: c.Node(2), cluster.Binary(t): old} {
		if output, err := exec.Command(program, "leave", "--yes", "--server", n.Addr()).CombinedOutput(); err != nil {
			t.Fatalf("leave of %s: %v: %s", n, err, output)
		}
		n.AwaitExit(patience)
		c.AwaitMembers(patience)
	}
}
