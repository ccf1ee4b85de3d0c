package lifecycle

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestRequestsWaitUntilANewNodeHasBootstrapped(t *testing.T) {
	t.Parallel()
	old := embedded.Run(t, node.Config{})
	old.Stop(t)()
	n := embedded.Run(t, node.Config{Port: old.Port()})
	overRedis := make(chan struct{})
	go func() {
		defer close(overRedis)
		n.DialRedis(t).Want("set b 1", "+OK")
	}()
	if _, _, err := n.NewClient(t, "").Get(t.Context(), "a", client.Default); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
	<-overRedis
}

func TestRejectedDirectoryStaysOut(t *testing.T) {
	t.Parallel()
	for _, second := range []string{"copy", "original"} {
		t.Run(second+" starts second", func(t *testing.T) {
			t.Parallel()
			nodes := embedded.RunCluster(t, node.Config{}, "a", "b", "c")
			nodes[2].Stop(t)()
			admitted := node.Config{Name: "c", Data: nodes[2].Config.Data, Join: nodes[2].Config.Join}
			rejected := admitted
			rejected.Data = t.TempDir()
			if err := os.CopyFS(rejected.Data, os.DirFS(admitted.Data)); err != nil {
				t.Fatal(err)
			}
			if second == "original" {
				admitted, rejected = rejected, admitted
			}
			nodes[2] = embedded.Run(t, admitted)
			nodetest.AwaitStates(t, "3: alive alive alive", nodes...)
			wantRejection := func(err error) {
				t.Helper()
				if !errors.Is(err, membership.ErrDuplicateID) || !strings.Contains(err.Error(), "cannot tell which") ||
					!strings.Contains(err.Error(), "empty volume") {
					t.Fatalf("got %v, want a rejection with a way out", err)
				}
			}
			wantRejection(node.Serve(t.Context(), rejected))
			nodes[2].Stop(t)()
			_, err := node.Open(rejected)
			wantRejection(err)

			nodes[2] = embedded.Run(t, admitted) // at another address
			nodetest.AwaitStates(t, "3: alive alive alive", nodes...)
			nodes[2].Stop(t)()
			if second == "original" {
				rejected.Data = t.TempDir()
			} else if err := os.Remove(filepath.Join(rejected.Data, "state", "duplicate")); err != nil {
				t.Fatal(err)
			}
			nodes[2] = embedded.Run(t, rejected)
			nodetest.AwaitStates(t, "3: alive alive alive", nodes...)
		})
	}
}

func TestThreeNodesInOneProcessAreACluster(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{Name: "a"})
	b := embedded.Run(t, node.Config{Name: "b", Join: []string{a.Address()}})
	c := embedded.Run(t, node.Config{Name: "c", Join: []string{"http://" + b.Address() + "/"}})
	nodetest.AwaitStates(t, "3: alive alive alive", a, b, c)
	for _, step := range []struct {
		node                     *embedded.Node
		method, path, body, want string
	}{
		{a, "PUT", "/foo", "some value", "201"},
		{c, "GET", "/foo?r=2", "", "200 some value"},
		{b, "PUT", "/foo?w=4", "another", "201"},
		{a, "GET", "/foo?r=all", "", "200 another"},
		{c, "DELETE", "/foo", "", "204"},
		{b, "GET", "/-/healthy", "", "200 healthy"},
	} {
		if got := step.node.Ask(t, step.method, step.path, step.body); got != step.want {
			t.Errorf("%s %s at %s: got %q, want %q", step.method, step.path, step.node.Name(), got, step.want)
		}
	}
	if got := b.Ask(t, "GET", "/foo", ""); !strings.HasPrefix(got, "404 ") {
		t.Errorf("deleted key: got %q, want 404", got)
	}
	digests := map[string]bool{}
	for _, n := range []*embedded.Node{a, b, c} {
		digests[n.Ask(t, "GET", "/-/digest", "")] = true
	}
	if len(digests) != 1 {
		t.Errorf("digests differ: %v", digests)
	}
	b.Stop(t)()
	nodetest.AwaitStates(t, "3: alive stopped alive", a, c)
	if got := c.Ask(t, "PUT", "/bar", "x"); got != "201" {
		t.Errorf("put without b: got %q, want 201", got)
	}
}

func TestSyncLimitHoldsBackANodeThatCatchesUp(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
	value := strings.Repeat("x", limit)
	a := embedded.Run(t, node.Config{Name: "a"})
	for i := range 4 { // none shares a page with the next
		if got := a.Ask(t, "PUT", fmt.Sprintf("/key%d", i), value); got != "201" {
			t.Fatal(got)
		}
	}
	started := time.Now()
	b := embedded.Run(t, node.Config{Name: "b", Join: []string{a.Address()}, SyncLimit: limit})
	nodetest.AwaitStates(t, "2: alive alive", a, b)
	if took := time.Since(started); took < 3*time.Second {
		t.Errorf("4 MiB took %v, want 3 s at least with a limit of 1 MiB/s", took)
	}
}

func TestDataOfAnotherClusterNameIsRefusedPlainly(t *testing.T) {
	a := embedded.Run(t, node.Config{Cluster: "red"})
	a.Stop(t)()
	_, err := node.Open(node.Config{Data: a.Config.Data, Cluster: "blue"})
	if !errors.Is(err, membership.ErrOtherName) || !strings.Contains(err.Error(), a.Config.Data) || !strings.Contains(err.Error(), "red") {
		t.Errorf("got %v, want ErrOtherName with directory and name", err)
	}
}
