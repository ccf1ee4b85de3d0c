//go:build e2e

package ui

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// The test runs on a desktop and on a phone. To create a conflict, it writes the same key through
// two nodes concurrently, until neither has seen the other's write.
func TestWhatLostAConflictIsChosen(t *testing.T) {
	browser(t)
	c := start(t, 3)
	for i, l := range []look{{width: 1400}, {width: 320, dark: true}} {
		key := fmt.Sprint("cart", i)
		cluster.Await(t, patience, "a conflict", func() error {
			var writes sync.WaitGroup
			for _, n := range c.Nodes()[:2] {
				writes.Go(func() { n.Put(key+"?w=1", "<b>milk</b> of "+n.String()) })
			}
			writes.Wait()
			return says(c.Node(2), "/-/conflicts/"+key, `"current":false`)
		})
		cluster.Await(t, patience, "a node that counts it", func() error { return says(c.Node(2), "/-/members", `"conflicts":`) })
		page := open(t, c.Node(2), "/-/ui/?key="+key, l)
		page.await("#lookup", "conflicting values", "<b>milk</b> of n0", "<b>milk</b> of n1")
		page.examine("conflict")
		page.click("//button[text()='Choose']")
		page.await("main", "This is now the current value")
		if says(c.Node(0), "/-/conflicts/"+key, `"current":false`) == nil {
			t.Error("the conflict is still there")
		}
	}
}

// says returns an error unless the node's response to a GET of path contains text.
func says(n *cluster.Node, path, text string) error {
	answer := n.Do("GET", path, "")
	if !strings.Contains(answer.Body, text) {
		return fmt.Errorf("%s, want %q", answer, text)
	}
	return nil
}
