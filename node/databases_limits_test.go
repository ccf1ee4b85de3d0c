package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// transact runs a transaction in database 9.
func (r *running) transact(t *testing.T, f func(*engine.Tx)) {
	t.Helper()
	err := r.databases.Engine.Do(t.Context(), 9, func(tx *engine.Tx) error {
		f(tx)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestDecodedMembersAreLimited(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Memory: nodetest.MediumNode})
	a.createDatabase(t, head.Settings{})
	list := engine.Value{Exists: true, ContentType: collection.List.ContentType()}
	list.Bytes = []byte("[1" + strings.Repeat(",1", 199_999) + "]")
	var reads []string
	for i := range 7 {
		a.transact(t, func(tx *engine.Tx) { tx.Put(fmt.Sprint("9/", i), list) })
		reads = append(reads, fmt.Sprint("llen ", i))
	}
	c := a.DialDatabase(t)
	reply := c.UntilServed(func() string {
		c.Want("multi", "OK")
		for _, read := range reads {
			c.Want(read, "QUEUED")
		}
		return c.Do("exec")
	})
	if !strings.HasPrefix(reply, "-TOOLARGE ") {
		t.Errorf("got %s, want TOOLARGE", reply)
	}
	c.Want("llen 0", "200000")
}

func TestOversizedReplyFailsBeforeAnExclusiveRun(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Memory: nodetest.LargeNode})
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	c.AddEntries("a", 70)
	// Maintenance commits too, and so does a read that takes seconds, but an exclusive run always does.
	nodetest.Await(t, "a failure without a commit", func() bool {
		before := n.databases.Engine.Stats()[9].Commits
		c.Retry("xrange a - +", nodetest.Unserved+"the reply would exceed ...")
		return n.databases.Engine.Stats()[9].Commits == before
	})
	reply := c.UntilServed(func() string { return c.Do("xreadgroup", "group", "g", "c", "streams", "a", ">") })
	if got := strings.Count(reply, "a-field"); got != 9 {
		t.Errorf("got %d entries, want 9: %.300s", got, reply)
	}
}

func TestDatabasesAcceptLargeValuesByDefault(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{Memory: nodetest.MediumNode, AnyKeys: true})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	value := strings.Repeat("v", DefaultMaxValue+1)
	for _, command := range [][]string{
		{"set", "string", value},
		{"hset", "job", "data", value},
		{"hset", "job", "result", value},
		{"rpush", "list", value},
		{"zadd", "delayed", "1", value},
		{"eval", "redis.call('hset', 'job', 'result', ARGV[1]) redis.call('xadd', 'events', '*', 'result', ARGV[1])", "0", value},
		{"publish", "results", value},
	} {
		if got := c.DoRetrying(command...); strings.HasPrefix(got, "-") {
			t.Errorf("%s: got %.300s", command[0], got)
		}
	}
	c.Want("config get proto-max-bulk-len", fmt.Sprintf("[proto-max-bulk-len %d]", engine.LargeValue))
	c.Want(fmt.Sprintf("setrange string %d v", engine.LargeValue), "-TOOLARGE ...")
	if got := a.Ask(t, "PUT", "/9/http", value); !strings.HasPrefix(got, "20") {
		t.Errorf("got %.300s for a PUT", got)
	}
	other := b.DialDatabase(t)
	for _, read := range []string{"get string", "get http", "hget job data", "lpop list"} {
		if got := other.DoRetrying(strings.Fields(read)...); got != value {
			t.Errorf("%s: got %d bytes: %.100s", read, len(got), got)
		}
	}

	c.Want("select 8", "OK")
	c.Want("config get proto-max-bulk-len", fmt.Sprintf("[proto-max-bulk-len %d]", engine.LargeValue))
	c.Want("config get atomic-max-bulk-len", fmt.Sprintf("[atomic-max-bulk-len %d]", engine.LargeValue))
	if got := c.DoRetrying("set", "string", value); got != "OK" {
		t.Errorf("got %.300s at the first use of a database", got)
	}
	if got := a.Ask(t, "PUT", "/7/http", value); !strings.HasPrefix(got, "413") {
		t.Errorf("got %.300s for a PUT of a plain key", got)
	}
}

func TestTransactionAboveTheLimitsReturnsAdvice(t *testing.T) {
	t.Parallel()
	for memory, want := range map[int64][]string{
		nodetest.MediumNode: {"memory limit of 50331648 bytes", "Give more to a."},
		nodetest.LargeNode:  {"memory limit of 402653184 bytes"},
	} {
		n := run(t, Config{Name: "a", Memory: memory})
		n.createDatabase(t, head.Settings{})
		c := n.DialDatabase(t)
		c.Retry("setrange value 999999 v", "1000000")
		hash := c.DoRetrying("script", "load", "redis.call('incr', 'runs') while true do redis.call('get', 'value') end")
		reply := c.DoRetrying("evalsha", hash, "0")
		reported := n.status.RedisRejections()
		if len(reported) != 1 || reported[0].Feature != resp.LargeTransactions.String() {
			t.Fatalf("got the rejections %+v", reported)
		}
		for _, part := range append(want, "script "+hash, "database 9", "queues.md") {
			if !strings.Contains(reply, part) || !strings.Contains(reported[0].Detail, part) {
				t.Errorf("got the reply %q and the report %q, want %q in both", reply, reported[0].Detail, part)
			}
		}
		if strings.Contains(strings.ToLower(reply), "retry") {
			t.Errorf("the reply advises a retry: %s", reply)
		}
		c.Retry("get runs", "nil")
	}
}

func TestDatabaseListsWholeNames(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c, other := a.DialDatabase(t), b.DialDatabase(t)
	listed := "[" + nodetest.LongName + "]"
	c.Want("rpush "+nodetest.LongName+" job", "1")
	for _, pattern := range []string{"*", "*:end", nodetest.LongName, nodetest.LongName[:250] + "*"} {
		other.Want("keys "+pattern, listed)
	}
	other.Want("keys *sha256*", "[]")
	other.Want("scan 0", "[0 "+listed+"]")
	other.Want("randomkey", nodetest.LongName)
	other.WantExec("["+listed+" 1]", "keys *:end", "dbsize")

	page, err := b.NewClient(t, "").Keys(t.Context(), client.Span{Prefix: "9/", Values: true}, client.Default)
	if err != nil || len(page.Keys) != 1 || client.DecodeName(page.Keys[0].LongKey) != "9/"+nodetest.LongName {
		t.Errorf("the listing has %+v, %v, want the whole name", page.Keys, err)
	}
	if report, err := a.databases.Recovery.Check(t.Context(), 9, true); err != nil || report.UnusedPages != 0 {
		t.Errorf("the check found %+v, %v, want no unused page", report, err)
	}

	c.Want("rename "+nodetest.LongName+" "+nodetest.LongName+"2", "OK")
	c.Want("eval \"return redis.call('set', ARGV[1], 1)\" 0 "+nodetest.LongName+"3", "OK")
	other.Want("keys *2", "["+nodetest.LongName+"2]")
	other.Want("keys *3", "["+nodetest.LongName+"3]")
	c.Want("lpop "+nodetest.LongName+"2", "job")
	c.Want("pexpire "+nodetest.LongName+"3 1", "1")
	nodetest.Await(t, "the deletion of all names", func() bool { return a.countRecords(replication.PagePrefix) == 0 })

	c.WantExec("[OK OK OK]", "set "+nodetest.LongName+" 1", "flushdb", "set "+nodetest.LongName+"4 1")
	other.Want("keys *", "["+nodetest.LongName+"4]")
}

// Release 1.4.0 creates and deletes long keys without their name records.
func TestMissingAndUnusedNameRecordsAreRepaired(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	shortened := strings.TrimPrefix(client.ShortenName("9/"+nodetest.LongName), "9/")
	c.Want("set "+shortened+" 1", "OK")
	unused, _ := longname.RecordKey(longname.KeyOf("9/" + nodetest.LongName + "2"))
	a.transact(t, func(tx *engine.Tx) {
		tx.Put(unused, engine.Value{Exists: true, ContentType: "text/plain", Bytes: []byte("9/" + nodetest.LongName + "2")})
	})
	c.Want("keys *", "["+shortened+"]")
	c.Want("renamenx "+nodetest.LongName+" "+nodetest.LongName, "0")
	for _, want := range []int64{1, 0} {
		if report, err := a.databases.Recovery.Check(t.Context(), 9, true); err != nil || report.UnusedPages != want {
			t.Errorf("the check found %+v, %v, want %d unused pages", report, err, want)
		}
	}
	c.Want("keys *", "["+nodetest.LongName+"]")
}

func TestRestoreUnderAnotherNumberKeepsOrCountsLongKeys(t *testing.T) {
	t.Parallel()
	n := run(t, Config{AnyKeys: true})
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	name := strings.Repeat("k", 300)
	c.Fill(nodetest.LongName, 2500)
	c.Want("set "+name+" value", "OK")
	for _, plain := range []string{"short", name, name + "2"} { // as an earlier release stored database 8
		key := "8/" + plain
		if len(key) > replication.MaxKeyBytes {
			key = client.ShortenName(key)
		}
		n.Call(t, "PUT /"+key+" value").Want("201")
		if plain == name+"2" {
			n.Call(t, "DELETE /"+key).Want("204")
		}
	}
	stream, _, err := n.NewClient(t, "").Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	file, err := io.ReadAll(stream)
	if err != nil {
		t.Fatal(err)
	}
	for query, want := range map[string]uint64{
		"db=9&into=91&dry-run=1": 0, "db=9&into=90": 0, "db=8&into=81&dry-run=1": 1, "db=8&into=80": 1,
	} {
		response := n.Ask(t, "POST", "/-/restore?"+query, string(file))
		var got client.Restored
		if err := json.Unmarshal([]byte(strings.TrimPrefix(response, "200")), &got); err != nil || got.Shortened != want {
			t.Errorf("%s: got %s, want %d shortened keys", query, response, want)
		}
	}
	c.Want("select 90", "OK")
	c.Want("get "+name, "value")
	c.Want("exists "+nodetest.LongName, "1")
	c.Want("keys *:end", fmt.Sprint([]string{nodetest.LongName}))
	if report, err := n.databases.Recovery.Check(t.Context(), 90, false); err != nil || report.UnusedPages+report.CorruptKeys != 0 {
		t.Errorf("the check found %+v, %v", report, err)
	}
}

func TestListingsOmitLongKeysThatAreBeingDeleted(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	writer, reader := a.DialDatabase(t), b.DialDatabase(t)
	forKeys := func(call string) string {
		return `eval "for i = 1, 100 do ` + call + ` end return 1" 0 ` + nodetest.LongName
	}
	exporter := b.NewClient(t, "")
	export := func() string {
		page, err := exporter.Keys(t.Context(), client.Span{Prefix: "9/", Values: true}, client.Default)
		if err != nil {
			return "-" + err.Error()
		}
		var names []string
		for _, key := range page.Keys {
			names = append(names, cmp.Or(key.LongKey, key.Key))
		}
		return fmt.Sprint(names)
	}
	for _, list := range slices.Repeat([]func() string{
		func() string { return reader.Do("keys", "*") },
		func() string { return reader.Do("scan", "0") },
		func() string { return reader.Do("randomkey") },
		export,
	}, 3) {
		writer.Want(forKeys("redis.call('set', ARGV[1] .. i, 1)"), "1")
		nodetest.Await(t, "the write-backs", func() bool { return b.countRecords(replication.PagePrefix) == 100 })
		writer.Send(forKeys("redis.call('del', ARGV[1] .. i)"))
		nodetest.Await(t, "the deletion", func() bool {
			for range 5 {
				if got := list(); strings.Contains(got, "sha256") || strings.HasPrefix(got, "-") {
					t.Fatalf("got %.2000s, want only whole names", got)
				}
			}
			return b.countRecords(replication.PagePrefix) == 0
		})
		writer.WantNext("1")
	}
}

func TestScriptsAboveTheLimitsAreReported(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	const script = `eval "local n = 0 for i = 1, 200 do n = n + #string.rep('r', 500000 + i) end" 0`
	c.Want(script, nodetest.Unserved+"the script exceeded its memory limit...")
	c.WantExec(nodetest.Unserved+"the script exceeded its memory limit...", script)
	for _, name := range []string{"eval", "exec"} {
		isReported := func(r client.RedisRejection) bool {
			return r.Command == name && r.Feature == resp.LargeTransactions.String()
		}
		if got := n.status.RedisRejections(); !slices.ContainsFunc(got, isReported) {
			t.Errorf("got the rejections %+v, want one for %s", got, name)
		}
	}
}

func TestBusiestKeysIncludeThoseOfScriptsAndBlockingPops(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	n.quotas.HotKeys.SamplesAll = true
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	c.Fill("paged", 1000) // its pages are not client keys
	c.Want(`eval "redis.call('get', 'paused') return redis.call('rpush', 'queue', 'a', 'b')" 0`, "2")
	c.Want("brpop queue 1", "[queue b]")
	const once = 256 // the weight of a sample
	want := []client.HotKey{{Key: "9/queue", Writes: 2 * once}, {Key: "9/paged", Writes: once}, {Key: "9/paused", Reads: once}}
	if got := n.quotas.Policy(token.Grant{Role: token.Admin}).HotKeys(10); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// countSlots returns how many small requests a limiter admits without waiting.
func countSlots(l *backpressure.Limiter) (slots int64) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for l.Acquire(ctx, l.Cost(0)) == nil {
		slots++
	}
	l.Release(slots * l.Cost(0))
	return slots
}

func TestTransactionsRaiseTheWriteLimit(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	initial := countSlots(n.limits.Writes) // its last request has to wait, which lets the limit grow
	nodetest.Await(t, "a higher limit", func() bool {
		c.Want("set k v", "OK")
		return countSlots(n.limits.Writes) > initial
	})
}
