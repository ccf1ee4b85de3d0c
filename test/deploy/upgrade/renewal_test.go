//go:build system

package upgrade

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/cluster"
)

func TestRenewalsSurviveDowngradesToOlderReleases(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	first := c.Node(0)
	last := c.Node(2)
	last.Binary = build(t, "1.6.0")
	c.Start()
	value := strings.Repeat("v", 4<<10)
	do := func(n *cluster.Node, want string, args ...string) error {
		if got, err := doInDatabase(n, args...); got != want {
			return fmt.Errorf("%s: got %.20q, %v", n, got, err)
		}
		return nil
	}
	renew := func() error { return do(first, value, "getex", "session", "ex", "3600") }
	c.Await(patience, "the database", func() error {
		_, err := first.Exec(cluster.Binary(t), "db", "create", "9", "--atomic")
		return err
	})
	c.Await(patience, "the session", func() error { return do(first, "OK", "set", "session", value) })
	for range 10 {
		c.AwaitConverged(patience)
		c.Await(patience, "a renewal", renew)
	}
	if hasOmittingHead(t, first) {
		t.Fatal("a head omits its value before all nodes are upgraded")
	}

	last.Stop()
	last.Binary = cluster.Binary(t)
	last.Start()
	c.Await(patience, "a head that omits its value", func() error {
		if err := renew(); err != nil || hasOmittingHead(t, first) {
			return err
		}
		return errors.New("the journal has none")
	})
	for _, version := range []string{"1.12.0", "1.11.0", "1.10.0", "1.9.0", "1.8.0", "1.7.0", "1.6.0", "1.5.0", "1.4.0"} {
		binary := build(t, version)
		c.Await(patience, "a renewal", renew)
		for _, n := range c.Nodes() { // before they can trim the head
			n.Kill()
			n.Binary = binary
		}
		c.Start()
		for _, n := range c.Nodes() {
			c.Await(patience, "the session on "+version, func() error { return do(n, value, "get", "session") })
		}
	}
}
