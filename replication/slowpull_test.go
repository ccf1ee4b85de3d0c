package replication_test

import (
	"context"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

func TestPullSendsATombstoneThatWasPurgedMeanwhile(t *testing.T) {
	whileCollecting(t, "ab", func(t *testing.T, c *collecting) {
		source := c.node.Replica
		c.put(t, "a", record("k", "v", at(-10)))
		pull := open(t, source, "b", new(seen.Set))
		deletion := tombstone("k", at(-9))
		c.put(t, "ab", deletion)
		c.pull("b")
		for range 20 {
			time.Sleep(time.Minute) // the request below keeps the pull open
			page, err := source.NextPage(pull.ID, 0)
			if err != nil || page.Incomplete || len(page.Records) != 1 || page.Records[0].Meta() != deletion.Meta() {
				t.Fatalf("got %+v and %v, want a complete page with the tombstone", page, err)
			}
		}
		c.wantHeld(t, "k", "nothing", "a")
	})
}

func TestPullDoesNotYieldWhileTombstonesFillTheMemory(t *testing.T) {
	const pageTime = time.Second
	for limit, wantYields := range map[uint64]bool{0: false, 1: true} {
		inCluster(t, "ab", setup{pageRecords: 10}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			b := cl["b"]
			cl.put(t, "ab", tombstone("deleted", at(-1)))
			a.peers.set("b", refuses)
			a.put(t, 100, "k", "v")
			b.peers.page = func(id string, pull, from uint64) (replication.Page, error) {
				time.Sleep(pageTime) // a slow link on the fake clock
				return b.peers.paged(id, pull, from)
			}
			b.config.TombstoneLimit = func() uint64 { return limit }
			n := made(t, b.config)
			n.Syncer.Busy = func() bool { return true }
			inBackground(t, n.Run)
			time.Sleep(20 * pageTime) // enough for ten pages only without pauses
			if yields := n.Syncer.Stats().Complete == 0; yields != wantYields {
				t.Errorf("with one tombstone and a limit of %d, the pull yields: %t", limit, yields)
			}
		})
	}
}

func TestPullDoesNotYieldToTheRequestThatWaitsForIt(t *testing.T) {
	for name, request := range map[string]func(*node) error{
		"backup": func(n *node) error {
			backup, _, err := n.Backup(context.Background())
			if err == nil {
				backup.Close()
			}
			return err
		},
		"restore": func(n *node) error {
			_, err := n.Restore(context.Background(), replication.RestoreOptions{AsNew: true, DryRun: true})
			return err
		},
	} {
		runInCluster(t, name, "ab", setup{pageRecords: 10}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			b := cl["b"]
			b.peers.page = func(id string, pull, from uint64) (replication.Page, error) {
				time.Sleep(200 * time.Millisecond) // a slow link on the fake clock
				return b.peers.paged(id, pull, from)
			}
			b.syncer(t)
			time.Sleep(5 * time.Second) // for the first exchanges
			a.peers.set("b", refuses)
			a.put(t, 100, "k", "v")
			if err := request(b); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestNewNodeActsOnAChangedViewWithoutPolling(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		cl.know("a", "b", "ab")
		b := cl["b"]
		b.members.synced("a", false)
		b.config.State = new(states)
		n := made(t, b.config)
		inBackground(t, n.Run)
		time.Sleep(350 * time.Millisecond) // between two polls on the fake clock
		before := n.Syncer.Synced()
		b.members.synced("a", true)
		n.ViewChanged()
		time.Sleep(20 * time.Millisecond)
		if after := n.Syncer.Synced(); before || !after {
			t.Errorf("synced before its source: %t, and after it: %t", before, after)
		}
	})
}
