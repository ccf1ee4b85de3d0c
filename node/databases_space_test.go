package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

func (n *sharedNode) dialDatabaseAs(t *testing.T, token string) databaseClient {
	t.Helper()
	c := databaseClient{n.dialAs(t, token)}
	_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	c.want("select 9", "OK")
	return c
}

// wantDrainable checks that a full database rejects growth, and lets a worker process the list "waiting".
func (c databaseClient) wantDrainable(t *testing.T) {
	t.Helper()
	// A new worker can register, until it has used up the allowance of 256 KiB.
	for i := range 4 {
		c.want(fmt.Sprintf("set worker%d %s", i, strings.Repeat("w", 62<<10)), "OK")
	}
	c.want("set new x", "-OOM ...")
	c.want("mset small y new x", "-OOM ...")
	c.want("get small", "x")
	for i := range 5 {
		const take = "redis.call('lmove', 'waiting', 'active', 'left', 'right') return redis.call('set', KEYS[1], 1)"
		c.want(fmt.Sprintf("eval %q 1 lock%d", take, i), "OK")
		c.want("brpop active 1", "[active job...]")
		c.want(fmt.Sprint("del lock", i), "1")
	}
	c.want("del small", "1")
	c.want("flushdb", "OK")
	awaitTrue(t, "space for a write", func() bool { return c.do("set", "small", "x") == "OK" })
}

func TestAFullQuotaCountsPagesAndAllowsDraining(t *testing.T) {
	t.Parallel()
	n := runShared(t, sharedTokens+"write "+cacheToken+" name=jobs db=9 max-size=1MiB\n")
	n.createDatabase(t, head.Settings{Redeliver: true})
	c := n.dialDatabaseAs(t, cacheToken)
	c.want("set small x", "OK")
	job := "job" + strings.Repeat("j", 30<<10)
	pushed := 0
	awaitTrue(t, "a full quota", func() bool {
		if !strings.HasPrefix(c.do("rpush", "waiting", job), "-OOM The token jobs has reached its limit") {
			pushed += len(job)
		}
		return pushed > 2<<20 || n.store.Usage("9/").Bytes >= 1<<20
	})
	if pushed > 1<<20+len(job) || n.countRecords(replication.PagePrefix) == 0 {
		t.Fatalf("pushed %d bytes, want a paged list of at most 1 MiB", pushed)
	}
	time.Sleep(20 * time.Millisecond) // a quota reuses its last measurement of the store for 10 ms
	if got := n.askAs(t, cacheToken, "PUT", "/9/new", "x"); !strings.HasPrefix(got, "507") {
		t.Errorf("PUT: got %s, want 507", got)
	}
	c.wantDrainable(t)
}

func TestAFullIndexAllowsDraining(t *testing.T) {
	t.Parallel()
	n := runSmall(t, smallIndex)
	n.createDatabase(t, head.Settings{Redeliver: true})
	c := n.dialDatabaseAs(t, adminToken)
	c.want("set small x", "OK")
	c.want("rpush waiting job job job job job job", "6")
	for i := 0; n.store.IndexMemory().Used <= smallIndex; i++ {
		key := fmt.Sprintf("/9/%0200d", i)
		if strings.HasPrefix(n.askAs(t, adminToken, "PUT", key, "x"), "507") {
			break
		}
	}
	awaitTrue(t, "a full index", func() bool { return n.index.Admit("9/new", false) != nil })
	c.wantDrainable(t)
}

func TestAFullQuotaAllowsRecordingAJobAndLargeRemovals(t *testing.T) {
	t.Parallel()
	n := runShared(t, sharedTokens+"write "+cacheToken+" name=jobs db=9 max-size=6MiB\n")
	n.createDatabase(t, head.Settings{})
	admin := n.dialDatabaseAs(t, adminToken)
	job := strings.Repeat("j", 300<<10)
	admin.do("rpush", "jobs", job)
	admin.want(`eval "for i = 1, 1000 do local v = string.rep('v', 3000) `+
		`redis.call('rpush', 'log', v) redis.call('xadd', 'events', '*', 'f', v) end" 0`, "nil")
	admin.want("keys jobs", "[jobs]") // this waits for the write-backs
	c := n.dialDatabaseAs(t, cacheToken)
	c.want("hset unacked 1 job", "-OOM ...")
	n.dialDatabaseAs(t, cacheToken).want("brpop jobs 1", "[jobs j...]")
	c.want("lpush jobs new", "-OOM ...")
	if got := c.do("hset", "unacked", "1", job); got != "1" {
		t.Errorf("recording the job: got %s, want 1", got)
	}
	c.wantExec("[OK 850]", "ltrim log 0 149", "xtrim events maxlen 150")
}
