package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// wantDrainable checks that a full database rejects growth, and lets a worker process the list "waiting".
func wantDrainable(c nodetest.DatabaseClient, t *testing.T) {
	t.Helper()
	// A new worker can register, until it has used up the allowance of 256 KiB.
	for i := range 4 {
		c.Want(fmt.Sprintf("set worker%d %s", i, strings.Repeat("w", 62<<10)), "OK")
	}
	c.Want("set new x", "-OOM ...")
	c.Want("mset small y new x", "-OOM ...")
	c.Want("get small", "x")
	for i := range 5 {
		const take = "redis.call('lmove', 'waiting', 'active', 'left', 'right') return redis.call('set', KEYS[1], 1)"
		c.Want(fmt.Sprintf("eval %q 1 lock%d", take, i), "OK")
		c.Want("brpop active 1", "[active job...]")
		c.Want(fmt.Sprint("del lock", i), "1")
	}
	c.Want("del small", "1")
	c.Want("flushdb", "OK")
	nodetest.Await(t, "space for a write", func() bool { return c.Do("set", "small", "x") == "OK" })
}

func TestAFullQuotaCountsPagesAndAllowsDraining(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens+"write "+nodetest.CacheToken+" name=jobs db=9 max-size=1MiB\n")
	n.createDatabase(t, head.Settings{Redeliver: true})
	c := n.DialDatabaseAs(t, nodetest.CacheToken)
	c.Want("set small x", "OK")
	job := "job" + strings.Repeat("j", 30<<10)
	pushed := 0
	nodetest.Await(t, "a full quota", func() bool {
		if !strings.HasPrefix(c.Do("rpush", "waiting", job), "-OOM The token jobs has reached its limit") {
			pushed += len(job)
		}
		return pushed > 2<<20 || n.store.Usage("9/").Bytes >= 1<<20
	})
	if pushed > 1<<20+len(job) || n.countRecords(replication.PagePrefix) == 0 {
		t.Fatalf("pushed %d bytes, want a paged list of at most 1 MiB", pushed)
	}
	time.Sleep(20 * time.Millisecond) // a quota reuses its last measurement of the store for 10 ms
	if got := n.AskAs(t, nodetest.CacheToken, "PUT", "/9/new", "x"); !strings.HasPrefix(got, "507") {
		t.Errorf("PUT: got %s, want 507", got)
	}
	wantDrainable(c, t)
}

func TestAFullIndexAllowsDraining(t *testing.T) {
	t.Parallel()
	n := runSmall(t, smallIndex)
	n.createDatabase(t, head.Settings{Redeliver: true})
	c := n.DialDatabaseAs(t, nodetest.AdminToken)
	c.Want("set small x", "OK")
	c.Want("rpush waiting job job job job job job", "6")
	for i := 0; n.store.IndexMemory().Used <= smallIndex; i++ {
		key := fmt.Sprintf("/9/%0200d", i)
		if strings.HasPrefix(n.AskAs(t, nodetest.AdminToken, "PUT", key, "x"), "507") {
			break
		}
	}
	nodetest.Await(t, "a full index", func() bool { return n.index.Admit("9/new", false) != nil })
	wantDrainable(c, t)
}
