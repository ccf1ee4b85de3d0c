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
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestADatabaseListsWholeNames(t *testing.T) {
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

func TestARestoreUnderAnotherNumberKeepsOrCountsLongKeys(t *testing.T) {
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
