package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/cluster/joincheck"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// runWithDatabase runs a single node. With isCreated, it creates database 1 without the flag.
func runWithDatabase(t *testing.T, name string, isCreated bool) *running {
	n := run(t, Config{Name: name, AnyKeys: true})
	nodetest.Await(t, "a ready node", func() bool { return n.status.Ready() == nil })
	if isCreated {
		_, err := n.databases.Catalogue.Create(t.Context(), 1, head.Settings{})
		cluster.Must(t, err)
	}
	return n
}

func TestASingleNodeMergesOnlyIfItKeepsAllLiveKeys(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		isCreatedHere, isCreatedThere bool
		flag                          []string
		command, reply                string // after a key has been set
		wantMerge                     bool
	}{
		"created here":          {isCreatedHere: true},
		"created there":         {isCreatedThere: true},
		"created after joining": {flag: []string{"0-3"}},
		"plain":                 {wantMerge: true},
		"deleted":               {isCreatedHere: true, command: "del k", reply: ":1", wantMerge: true},
		"flushed":               {isCreatedHere: true, command: "flushdb", reply: "+OK", wantMerge: true},
		"expired":               {isCreatedHere: true, command: "pexpire k 900", reply: ":1", wantMerge: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			other := runWithDatabase(t, "other", row.isCreatedThere)
			n := runWithDatabase(t, "single", row.isCreatedHere)
			n.Ask(t, "PUT", "/plain", "v")
			n.Call(t, "PUT /1/k v").Want("201")
			if row.command != "" {
				n.DialRedis(t).Want("select 1", "+OK", row.command, row.reply)
			}
			n.Stop(t)()
			stop := serve(t, Config{Name: "single", Data: n.cfg.Data, Port: n.endpoint.port, Join: []string{other.Address()}, AtomicDatabases: row.flag})
			if row.wantMerge {
				await(t, "the merged key", func() bool { return other.Ask(t, "GET", "/plain", "") == "200 v" })
				return
			}
			await(t, "the reason", func() bool {
				return strings.Contains(nodetest.Ask(t, n.Address(), "GET", "/-/ready", ""), "keys in 1 database (1)")
			})
			for _, path := range []string{"/plain", "/plain?w=1", "/1/k"} {
				if got := n.Ask(t, "PUT", path, "late"); !strings.HasPrefix(got, "503") {
					t.Errorf("PUT %s: got %s, want 503", path, got)
				}
			}
			cluster.Must(t, stop())
			// The flag may have started a conversion, which the node finishes after a restart without --join.
			run(t, Config{Data: n.cfg.Data}).AwaitResponse(t, "GET", "/1/k", "", "200 v")
		})
	}
}

// The second node has only the head, as after a crash before the write-back.
func TestAKeyThatIsOnlyInTheHeadPreventsAMerge(t *testing.T) {
	t.Parallel()
	source := runWithDatabase(t, "source", true)
	source.Ask(t, "PUT", "/1/k", "v")
	head, err := source.store.Get(head.Key(1))
	cluster.Must(t, err)
	n, err := Open(Config{Data: t.TempDir()})
	cluster.Must(t, err)
	defer started(t, n)
	cluster.Must(t, n.replication.Replica.Merge([]replication.Record{head})[0].Err)
	if err := n.checkMerge(t.Context(), "", ""); !strings.Contains(fmt.Sprint(err), "would drop") {
		t.Errorf("got %v, want that the merge is rejected", err)
	}
}

func TestAWriteAfterTheCheckCancelsTheMerge(t *testing.T) {
	t.Parallel()
	n := runWithDatabase(t, "single", true)
	cluster.Must(t, n.checkMerge(t.Context(), "", ""))
	n.Ask(t, "PUT", "/1/k", "v")
	n.restart.isServed = true
	n.restart.rollbacks <- membership.ErrOtherHistory // stops the node with this cause
	err := <-n.Done
	n.Done <- nil
	if archives, _ := filepath.Glob(filepath.Join(n.cfg.Data, "aside", "*")); !errors.Is(err, joincheck.ErrMergeCancelled) || archives != nil {
		t.Errorf("got %v and the archives %v, want a cancelled merge", err, archives)
	}
}

func TestAMergeDoesNotHideDatabaseZeroFromRedisClients(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		isUpgraded, isCreatedThere, wantMerge bool
	}{
		"shared, and database 0 exists": {true, true, false},
		"shared, and no database 0":     {true, false, true},
		"written by HTTP":               {false, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			other := runWithDatabase(t, "other", false)
			if row.isCreatedThere {
				_, err := other.databases.Catalogue.Create(t.Context(), 0, head.Settings{})
				cluster.Must(t, err)
			}
			n := runWithDatabase(t, "single", false)
			n.Ask(t, "PUT", "/k", "v")
			n.Stop(t)()
			if row.isUpgraded {
				forgetPristine(t, n)
			}
			serve(t, Config{Name: "single", Data: n.cfg.Data, Port: n.endpoint.port, Join: []string{other.Address()}})
			await(t, "the outcome", func() bool {
				if row.wantMerge {
					return other.Ask(t, "GET", "/k", "") == "200 v"
				}
				return strings.Contains(nodetest.Ask(t, n.Address(), "GET", "/-/ready", ""), "keys in 1 database (0)")
			})
			if row.isUpgraded && row.wantMerge {
				other.DialZero(t).Retry("get k", refusedZero)
			}
		})
	}
}
