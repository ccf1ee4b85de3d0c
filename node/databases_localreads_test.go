package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func (r *running) dialReadOnly(t testing.TB) nodetest.DatabaseClient {
	t.Helper()
	c := r.DialDatabase(t)
	c.Want("readonly", "OK")
	return c
}

func TestLocalReadsOfADatabaseNeedNoMajority(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	replica := runReplica(t, a, Config{Name: "r"})
	writer := a.DialDatabase(t)
	writer.Want("set flushed v", "OK")
	writer.Want("flushdb", "OK")
	writer.Want("set small v ex 3600", "OK")
	writer.Want("setrange large 999999 v", "1000000")
	writer.Want("hset hash f v", "1")
	writer.Fill("paged", 100)
	for _, n := range []*running{b, replica} {
		nodetest.Await(t, "all records", func() bool {
			_, err := n.store.Lookup("9/paged")
			return err == nil && n.countRecords("9/") == 4
		})
	}
	a.Stop(t)()
	b.Stop(t)()
	b = run(t, Config{Name: "b", Data: b.cfg.Data}) // with empty caches
	for _, n := range []*running{b, replica} {
		c := n.dialReadOnly(t)
		reads := map[string]string{
			"strlen large": "1000000", "getrange large -1 -1": "v", "hgetall hash": "[f v]", "exists hash": "1",
			"mget hash": "[nil]", "get flushed": "nil", "get hash": "-WRONGTYPE...",
		}
		if n == replica { // the restarted member need not know the time
			reads["get small"] = "v"
		}
		for line, want := range reads {
			c.Want(line, want)
		}
		if got := c.Do("get", "large"); len(got) != 1000000 {
			t.Errorf("got %.100q, want the large value", got)
		}
		c.Send("hlen paged", "hlen hash", "mget small hash")
		for _, want := range []string{"-...", "1", "-..."} {
			c.WantNext(want)
		}
	}
}

// It takes its commands from the registry, so a new read joins it automatically.
func TestLocalReadsReplyLikeTransactions(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Name: "a"})
	n.createDatabase(t, head.Settings{})
	strict, local := n.DialDatabase(t), n.dialReadOnly(t)
	keys := []string{"missing", "paged", "sketch", strings.Repeat("long", 300)}
	strict.Fill("paged", 100)
	strict.Want("pfadd sketch 1", "1")
	strict.Want("set "+keys[3]+" 1", "OK")
	for kind, seed := range seeds {
		key := fmt.Sprint("type", kind)
		keys = append(keys, key)
		for line := range strings.SplitSeq(fmt.Sprintf(seed, key), ";") {
			strict.Do(strings.Fields(line)...)
		}
	}
	if err := n.databases.Engine.WriteBackAll(t.Context(), 9); err != nil {
		t.Fatal(err)
	}
	lines := []string{"exists $A", "mget $A", "pfcount $A", "sunion $A", "sintercard 1 $A", "zunion 1 $A withscores"}
	for _, name := range command.Names() {
		cmd, _ := command.Find([]byte(name))
		if cmd.Flags&command.ReadOnly != 0 && cmd.KeyArgs.First > 0 && !strings.Contains(name, "rand") {
			lines = append(lines, exampleOf(cmd))
		}
	}
	for _, key := range keys {
		for _, line := range lines {
			args := strings.Fields(strings.NewReplacer("$A", key, "$B", key).Replace(line))
			if got, want := local.Do(args...), strict.Do(args...); got != want {
				t.Errorf("%s on %.20s: got %.100s, want %.100s", line, key, got, want)
			}
		}
	}
}

func TestLocalReadsBecomeTransactionsBehindWritesAndWatches(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Name: "a"})
	n.createDatabase(t, head.Settings{})
	c := n.dialReadOnly(t)
	c.Send("get k", "set k 1", "get k", "exists k")
	for _, want := range []string{"nil", "OK", "1", "1"} {
		c.WantNext(want)
	}
	countTransactions := func() uint64 {
		const reads = 50 // maintenance adds a few transactions
		before := n.databases.Engine.Stats()[9].Transactions
		for range reads {
			c.Want("get k", "1")
		}
		return (n.databases.Engine.Stats()[9].Transactions - before) / reads
	}
	c.Want("watch k", "OK")
	if got := countTransactions(); got != 1 {
		t.Errorf("got %d transactions for each read after WATCH, want 1", got)
	}
	c.Want("unwatch", "OK")
	if got := countTransactions(); got != 0 {
		t.Errorf("got %d transactions for each read after UNWATCH, want none", got)
	}
}
