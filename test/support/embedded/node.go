package embedded

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// Node is a node that serves until the test ends.
type Node struct {
	*node.Node
	*nodetest.Running
	// Config is the configuration with which the node was opened.
	Config node.Config

	reload chan os.Signal // nil if the test has set Config.Reload
}

// Run starts a node. Without cfg.Data, it gets a temporary directory.
func Run(t testing.TB, cfg node.Config) *Node {
	t.Helper()
	if cfg.Data == "" {
		cfg.Data = t.TempDir()
	}
	if testing.Verbose() {
		cfg.Logger = nodetest.NewLogger(t)
	}
	n := &Node{Config: cfg}
	if cfg.Reload == nil {
		n.reload = make(chan os.Signal)
		cfg.Reload = n.reload
	}
	var err error
	n.Node, err = node.Open(cfg)
	cluster.Must(t, err)
	n.Running = nodetest.Start(t, n.Node)
	return n
}

// RunCluster runs nodes with these names as a cluster in which all are alive and accept watches. A new member rejects
// watches until it has compared its data with that of every other member.
func RunCluster(t testing.TB, cfg node.Config, names ...string) (nodes []*Node) {
	t.Helper()
	for _, cfg.Name = range names {
		nodes = append(nodes, Run(t, cfg))
		cfg.Join = []string{nodes[0].Address()}
	}
	nodetest.AwaitStates(t, fmt.Sprintf("%d:%s", len(names), strings.Repeat(" alive", len(names))), nodes...)
	for _, n := range nodes {
		nodetest.Await(t, "a watch at "+n.Name(), func() bool { return n.isOK(t, "/-/watch") })
	}
	return nodes
}

// RunTwo is RunCluster for the nodes a and b.
func RunTwo(t testing.TB, cfg node.Config) (a, b *Node) {
	t.Helper()
	nodes := RunCluster(t, cfg, "a", "b")
	return nodes[0], nodes[1]
}

// RunThree is RunCluster for the nodes a, b and c.
func RunThree(t testing.TB, cfg node.Config) (a, b, c *Node) {
	t.Helper()
	nodes := RunCluster(t, cfg, "a", "b", "c")
	return nodes[0], nodes[1], nodes[2]
}

// RunWithTokens starts a node with its own token file.
func RunWithTokens(t testing.TB, cfg node.Config, tokens string) *Node {
	t.Helper()
	cfg.TokenFile = nodetest.SavedFile(t, tokens)
	cfg.SecretFile = nodetest.SavedFile(t, nodetest.OldSecret)
	cfg.Bind = "127.0.0.1"
	return Run(t, cfg)
}

// RunShared starts a single node that several applications share. Its HTTP writes create no databases.
func RunShared(t testing.TB, tokens string) *Node {
	t.Helper()
	return RunWithTokens(t, node.Config{AnyKeys: true}, tokens)
}

// RunThreeWithTokens returns a ready cluster, and the configuration with which further nodes join it. tokens must
// include nodetest.AdminToken.
func RunThreeWithTokens(t *testing.T, tokens string) (nodes []*Node, cfg node.Config) {
	t.Helper()
	for i := range 3 {
		nodes = append(nodes, RunWithTokens(t, node.Config{Name: fmt.Sprint("n", i), Join: cfg.Join}, tokens))
		cfg.Join = []string{nodes[0].Address()}
	}
	for _, n := range nodes {
		nodetest.Await(t, "three members", func() bool {
			return n.IsReady(t) && n.MembersAs(t, nodetest.AdminToken).Alive == 3
		})
	}
	return nodes, cfg
}

// Port returns the port of the node's address.
func (n *Node) Port() int { return int(netip.MustParseAddrPort(n.Address()).Port()) }

// IsReady reports whether GET /-/ready succeeds.
func (n *Node) IsReady(t testing.TB) bool { return n.isOK(t, "/-/ready") }

// isOK reports whether an administrator's GET has the status 200. It does not read the body.
func (n *Node) isOK(t testing.TB, target string) bool {
	t.Helper()
	response := n.Request(t, nodetest.AdminToken, http.MethodGet, target, "")
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// Reload replaces the node's token file, and returns once the node has loaded it.
func (n *Node) Reload(t testing.TB, tokens string) {
	t.Helper()
	cluster.Must(t, os.Rename(nodetest.SavedFile(t, tokens), n.Config.TokenFile))
	// The channel has no buffer, so the node receives the second signal after it has handled the first.
	n.reload <- syscall.SIGHUP
	n.reload <- syscall.SIGHUP
}
