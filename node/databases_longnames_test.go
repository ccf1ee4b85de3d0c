package node

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/replication"
)

var longName = "cart:" + strings.Repeat("товар", 30) + ":end"

func TestADatabaseListsWholeNames(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c, other := a.dialDatabase(t), b.dialDatabase(t)
	listed := "[" + longName + "]"
	c.want("rpush "+longName+" job", "1")
	for _, pattern := range []string{"*", "*:end", longName, longName[:250] + "*"} {
		other.want("keys "+pattern, listed)
	}
	other.want("keys *sha256*", "[]")
	other.want("scan 0", "[0 "+listed+"]")
	other.want("randomkey", longName)
	other.wantExec("["+listed+" 1]", "keys *:end", "dbsize")

	page, err := b.newClient(t, "").Keys(t.Context(), client.Span{Prefix: "9/", Values: true}, client.Default)
	if err != nil || len(page.Keys) != 1 || client.DecodeName(page.Keys[0].LongKey) != "9/"+longName {
		t.Errorf("the listing has %+v, %v, want the whole name", page.Keys, err)
	}
	if report, err := a.databases.Recovery.Check(t.Context(), 9, true); err != nil || report.UnusedPages != 0 {
		t.Errorf("the check found %+v, %v, want no unused page", report, err)
	}

	c.want("rename "+longName+" "+longName+"2", "OK")
	c.want("eval \"return redis.call('set', ARGV[1], 1)\" 0 "+longName+"3", "OK")
	other.want("keys *2", "["+longName+"2]")
	other.want("keys *3", "["+longName+"3]")
	c.want("lpop "+longName+"2", "job")
	c.want("pexpire "+longName+"3 1", "1")
	awaitTrue(t, "the deletion of all names", func() bool { return a.countRecords(replication.PagePrefix) == 0 })

	c.wantExec("[OK OK OK]", "set "+longName+" 1", "flushdb", "set "+longName+"4 1")
	other.want("keys *", "["+longName+"4]")
}

// Release 1.4.0 creates and deletes long keys without their name records.
func TestMissingAndUnusedNameRecordsAreRepaired(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	shortened := strings.TrimPrefix(client.ShortenName("9/"+longName), "9/")
	c.want("set "+shortened+" 1", "OK")
	unused, _ := longname.RecordKey(longname.KeyOf("9/" + longName + "2"))
	a.transact(t, func(tx *engine.Tx) {
		tx.Put(unused, engine.Value{Exists: true, ContentType: "text/plain", Bytes: []byte("9/" + longName + "2")})
	})
	c.want("keys *", "["+shortened+"]")
	c.want("renamenx "+longName+" "+longName, "0")
	for _, want := range []int64{1, 0} {
		if report, err := a.databases.Recovery.Check(t.Context(), 9, true); err != nil || report.UnusedPages != want {
			t.Errorf("the check found %+v, %v, want %d unused pages", report, err, want)
		}
	}
	c.want("keys *", "["+longName+"]")
}

func TestKeyspaceEventsHaveWholeNames(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	c.want("config set notify-keyspace-events KA", "OK")
	subscriber := b.dialDatabase(t)
	subscriber.want("psubscribe __key*", "...")
	for _, step := range [][3]string{{"set", " 1", "OK"}, {"del", "", "1"}, {"set", " 2", "OK"}} {
		c.want(step[0]+" "+longName+step[1], step[2])
		if got, want := subscriber.next(), "[pmessage __key* __keyspace@9__:"+longName+" "+step[0]+"]"; got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}

func TestARestoreUnderAnotherNumberKeepsOrCountsLongKeys(t *testing.T) {
	t.Parallel()
	n := run(t, Config{AnyKeys: true})
	n.createDatabase(t, head.Settings{})
	c := n.dialDatabase(t)
	name := strings.Repeat("k", 300)
	c.fill(longName, 2500)
	c.want("set "+name+" value", "OK")
	for _, plain := range []string{"short", name, name + "2"} { // as an earlier release stored database 8
		key := "8/" + plain
		if len(key) > replication.MaxKeyBytes {
			key = client.ShortenName(key)
		}
		n.call(t, "PUT /"+key+" value").want("201")
		if plain == name+"2" {
			n.call(t, "DELETE /"+key).want("204")
		}
	}
	stream, _, err := n.newClient(t, "").Backup(t.Context())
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
		response := n.ask(t, "POST", "/-/restore?"+query, string(file))
		var got client.Restored
		if err := json.Unmarshal([]byte(strings.TrimPrefix(response, "200")), &got); err != nil || got.Shortened != want {
			t.Errorf("%s: got %s, want %d shortened keys", query, response, want)
		}
	}
	c.want("select 90", "OK")
	c.want("get "+name, "value")
	c.want("exists "+longName, "1")
	c.want("keys *:end", fmt.Sprint([]string{longName}))
	if report, err := n.databases.Recovery.Check(t.Context(), 90, false); err != nil || report.UnusedPages+report.CorruptKeys != 0 {
		t.Errorf("the check found %+v, %v", report, err)
	}
}

func TestListingsOmitLongKeysThatAreBeingDeleted(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	writer, reader := a.dialDatabase(t), b.dialDatabase(t)
	forKeys := func(call string) string {
		return `eval "for i = 1, 100 do ` + call + ` end return 1" 0 ` + longName
	}
	exporter := b.newClient(t, "")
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
		func() string { return reader.do("keys", "*") },
		func() string { return reader.do("scan", "0") },
		func() string { return reader.do("randomkey") },
		export,
	}, 3) {
		writer.want(forKeys("redis.call('set', ARGV[1] .. i, 1)"), "1")
		awaitTrue(t, "the write-backs", func() bool { return b.countRecords(replication.PagePrefix) == 100 })
		writer.send(forKeys("redis.call('del', ARGV[1] .. i)"))
		awaitTrue(t, "the deletion", func() bool {
			for range 5 {
				if got := list(); strings.Contains(got, "sha256") || strings.HasPrefix(got, "-") {
					t.Fatalf("got %.2000s, want only whole names", got)
				}
			}
			return b.countRecords(replication.PagePrefix) == 0
		})
		writer.wantNext("1")
	}
}
