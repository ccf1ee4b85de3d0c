//go:build e2e

package test

import (
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// A node that starts while the others are down cannot know the cluster time. It still serves its
// values to reads with r=1.
func TestANodeThatStartsAloneShowsValuesWithATimeToLive(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	must(t, c.Node(0).Put("session?ttl=1h", "token").Expect(201))
	must(t, c.Node(0).Put("brief?ttl=1s", "token").Expect(201))
	c.AwaitConverged(time.Minute)
	for _, n := range c.Nodes() {
		n.Kill()
	}
	time.Sleep(time.Second) // the brief value expires, and no node writes its tombstone
	alone := c.Node(0)
	alone.Start()
	c.Await(time.Minute, "a read of one node to work", func() error { return alone.Get("session?r=1").Expect(200) })
	c.Await(time.Minute, "the brief one to be gone", func() error { return alone.Get("brief?r=1").Expect(404) }) // it may be served for another second
	if list := alone.Do("GET", "/-/keys?r=1", ""); list.Expect(200) != nil || !strings.Contains(list.Body, `"session"`) || strings.Contains(list.Body, `"brief"`) {
		t.Errorf("got %s, want the session alone", list)
	}
}
