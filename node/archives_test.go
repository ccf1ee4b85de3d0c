package node

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// Node a pulls so slowly that b is restarted before a has the records that only b had.
func TestANodeWithDataIsReadyWhenTheOthersHaveIt(t *testing.T) {
	t.Parallel()
	b := run(t, Config{Name: "b"})
	value := strings.Repeat("x", 600<<10) // one of them is more than half a page of a pull
	for i := range 4 {
		if got := b.Ask(t, "PUT", fmt.Sprint("/only", i), value); got != "201" {
			t.Fatal(got)
		}
	}
	b.Stop(t)()
	a := run(t, Config{Name: "a", SyncLimit: 1})
	cfg := Config{Name: "b", Data: b.cfg.Data, Port: b.endpoint.port, Join: []string{a.Address()}}
	ready := func() string { return nodetest.Ask(t, b.Address(), "GET", "/-/ready", "") }
	isSettled := func() bool {
		found, err := filepath.Glob(filepath.Join(cfg.Data, "aside", "*-joined", "settled"))
		return err == nil && len(found) > 0
	}
	waits := regexp.MustCompile(`^503 (?s:.*)\[-\] synced: this node is still replicating .*: [1-4] records? (is|are) still on too few members`)

	end := serve(t, cfg)
	await(t, "b to count what a lacks", func() bool { return waits.MatchString(ready()) })
	c, err := client.New(client.Config{Servers: []string{a.Address()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	counts := regexp.MustCompile(`: [1-4] records? (is|are) still on too few members, and reads through other members may return 404`)
	await(t, "snakes status at a to have the count", func() bool {
		views, err := c.Survey(t.Context())
		return err == nil && slices.ContainsFunc(verdict.Of(views, time.Now()).Problems, func(p verdict.Problem) bool { return counts.MatchString(p.What) })
	})
	if err := end(); err != nil || isSettled() {
		t.Fatalf("b ended with %v, and its archive is settled: %t, want that a restart goes on", err, isSettled())
	}
	serve(t, cfg)
	await(t, "b to count again what a lacks", func() bool { return waits.MatchString(ready()) })

	a.Stop(t)()
	a = run(t, Config{Name: "a", Data: a.cfg.Data, Port: a.endpoint.port})
	await(t, "b to be ready", func() bool { return strings.HasPrefix(ready(), "200") })
	for i := range 4 {
		if r, err := a.store.Get(fmt.Sprint("only", i)); err != nil || string(r.Value) != value {
			t.Errorf("a has %d bytes of only%d, %v, though b is ready", len(r.Value), i, err)
		}
	}
	if !isSettled() {
		t.Error("b is ready, and its archive is not settled")
	}
}

func TestTheArchiveKeeperSeesASuspectDatabase(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	nodetest.Await(t, "a cluster without suspects", func() bool {
		hasSuspects, err := n.archives.HasSuspects(t.Context())
		return err == nil && !hasSuspects
	})
	if err := n.databases.Recovery.MarkSuspect(t.Context(), 9); err != nil {
		t.Fatal(err)
	}
	if hasSuspects, err := n.archives.HasSuspects(t.Context()); !hasSuspects {
		t.Errorf("got no suspects, and the error %v", err)
	}
}
