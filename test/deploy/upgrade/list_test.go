//go:build system

package upgrade

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// Each node lists right after a partition, in which it has missed a write and a delete. Only the nodes of this release
// compare hashes of their pages.
func TestListsBesideThePreviousReleaseHaveWhatOnlyThePeersHave(t *testing.T) {
	c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
	c.Node(1).Binary = buildPrevious(t)
	c.Start()
	for i, n := range c.Nodes() {
		others := []int{(i + 1) % 3, (i + 2) % 3}
		writer := c.Node(others[0])
		prefix := fmt.Sprintf("round%d/", i)
		list := func(level, want, unwanted string) {
			t.Helper()
			var page cluster.Response
			c.Await(patience, "a list at "+level, func() error {
				page = n.Get("-/keys?prefix=" + prefix + "&r=" + level)
				return page.Expect(http.StatusOK)
			})
			if !strings.Contains(page.Body, prefix+want) || strings.Contains(page.Body, prefix+unwanted) {
				t.Errorf("%v at %s: got %s, want %s without %s", n, level, page.Body, want, unwanted)
			}
		}
		c.Await(patience, "a write to all", func() error {
			return writer.Put(prefix+"deleted?w=all", "v").Expect(http.StatusCreated)
		})
		list("all", "deleted", "added")
		c.Cut([]int{i}, others)
		cluster.Must(t, writer.Retry(http.MethodPut, "/"+prefix+"added?w=quorum", "v").Expect(http.StatusCreated))
		cluster.Must(t, writer.Retry(http.MethodDelete, "/"+prefix+"deleted?w=quorum", "").Expect(http.StatusNoContent))
		list("one", "deleted", "added")
		c.Heal()
		list("quorum", "added", "deleted")
		list("all", "added", "deleted")
	}
}
