package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// runSmall runs a shared node whose index has the given limit.
func runSmall(t *testing.T, limit int64) *sharedNode {
	t.Helper()
	file := nodetest.SavedFile(t, nodetest.SharedTokens)
	n := newNode(Config{
		Data: t.TempDir(), TokenFile: file, SecretFile: nodetest.SavedFile(t, nodetest.OldSecret), Bind: loopback, AnyKeys: true,
	})
	n.budget.Index = limit
	if err := n.open(t.Context()); err != nil {
		t.Fatal(err)
	}
	return &sharedNode{started(t, n), file}
}

const (
	smallIndex = 100_000
	// floodedIndex is an index limit that the tombstones of floodRecords just exceed.
	floodedIndex = 85_000
)

// floodRecords returns tombstones in the scope of ShopToken.
func floodRecords() (records []replication.Record) {
	for i := range 290 {
		records = append(records, replication.Record{Key: fmt.Sprintf("1/%0200d", i), Deleted: true})
	}
	return records
}

// writeAll stores records as if they came from another node, so that the guard rejects none of them.
func (n *sharedNode) writeAll(t *testing.T, records []replication.Record) {
	t.Helper()
	for i := range records {
		records[i].Version = version.Version{Wall: time.Now().UnixNano(), Dot: n.replication.Replica.NextDot()}
		if n.databases.Store.HasHead(head.NumberOf(records[i].Key)) {
			records[i].Version.Timestamp = version.WriteBackAt(records[i].Version.Wall, version.ByClient)
		}
	}
	for _, result := range n.replication.Replica.Write(records) {
		if result.Err != nil {
			t.Fatal(result.Err)
		}
	}
}

func TestAnApplicationWithTooManyTombstonesIsRejectedFirst(t *testing.T) {
	t.Parallel()
	for _, cause := range []string{"deleted", "expired"} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			n := runSmall(t, floodedIndex)
			n.put(t, "1/kept", "1")
			records := floodRecords()
			if cause == "expired" {
				nodetest.Await(t, "the cluster time is known", func() bool {
					_, err := n.replication.ExpiryAfter(time.Millisecond)
					return err == nil
				})
				for i := range records {
					records[i].Deleted = false
					records[i].Ends, _ = n.replication.ExpiryAfter(time.Millisecond)
				}
			}
			n.writeAll(t, records)
			nodetest.Await(t, "only the shop is throttled", func() bool {
				return n.store.TombstoneCount() == len(records) && n.index.Throttled() != nil
			})
			n.index.Update(n.membership.Snapshot().Members, n.members.View()) // the last one may precede the expiry

			const blame = "New keys of the application with the token shop are rejected"
			shop := n.DialAs(t, nodetest.ShopToken)
			for _, command := range []string{"SET new 1", "SET new 1 EX 5", "SET new 1 NX", "INCR new", "HSET new a b", "MSET new 1", "RENAME kept new"} {
				if got := shop.Do(strings.Fields(command)...); !strings.Contains(got, "OOM ") || !strings.Contains(got, blame) {
					t.Errorf("%s: got %s", command, got)
				}
			}
			for _, request := range []string{
				"PUT /1/new x", "PUT /1/new?ttl=5s x", "POST /1/new?add=1 ", "DELETE /1/new ", `POST /-/batch [{"put":"1/new","value":"x"}]`,
			} {
				words := strings.SplitN(request, " ", 3)
				if got := n.AskAs(t, nodetest.ShopToken, words[0], words[1], words[2]); !strings.Contains(got, "507") || !strings.Contains(got, blame) {
					t.Errorf("%s: got %s", request, got)
				}
			}
			for _, step := range []struct{ token, method, target, want string }{
				{nodetest.WebToken, "PUT", "/config/web/new", "201"},
				{nodetest.AdminToken, "PUT", "/new", "201"},
				{nodetest.ShopToken, "PUT", "/" + records[0].Key, "201"},
				{nodetest.ShopToken, "GET", "/1/kept", "200 1"},
				{nodetest.ShopToken, "DELETE", "/1/kept", "204"},
				{nodetest.MonitorToken, "GET", "/-/members", `"throttled":[{"tokens":["shop"]`},
				{nodetest.ShopToken, "GET", "/-/members", `"throttled":[{"tokens":["shop"]`},
				{nodetest.MonitorToken, "GET", "/-/ui/live", "token shop"},
			} {
				if got := n.AskAs(t, step.token, step.method, step.target, ""); !strings.Contains(got, step.want) {
					t.Errorf("%s %.30s: got %.500s, want %s", step.method, step.target, got, step.want)
				}
			}
		})
	}
}

func TestANodeThatIsShortOfMemoryPurgesEarly(t *testing.T) {
	t.Parallel()
	n := runSmall(t, floodedIndex)
	n.index.Update(n.membership.Snapshot().Members, n.members.View())
	if n.index.PurgeEarly(0) {
		t.Error("an empty node purges early")
	}
	n.writeAll(t, floodRecords())
	nodetest.Await(t, "the node purges early", func() bool { return n.index.PurgeEarly(0) })
}

// Other applications are named with a canary, so that any page, metric or event that shows them fails.
func TestOnlyUnscopedTokensSeeOtherApplications(t *testing.T) {
	t.Parallel()
	n := runSmall(t, floodedIndex)
	n.reload(t, strings.Replace(nodetest.SharedTokens, "name=shop db=1", "name="+canary+" db=1 max-size=4KiB", 1))
	shop := n.DialAs(t, nodetest.ShopToken)
	for _, command := range []string{"SET a 1", "SET b 1", "XADD s * a b", "FLUSHDB", "SET a 1"} {
		shop.Do(strings.Fields(command)...)
	}
	n.awaitWriteBacks(t)
	n.put(t, "config/web/a", "1")
	n.writeAll(t, floodRecords())
	nodetest.Await(t, "the shop is throttled", func() bool { return n.index.Throttled() != nil })

	for path := range strings.FieldsSeq("/-/metrics /-/members /-/events?follow=0 /-/ui/ /-/ui/live /-/ui/events /-/ui/clients") {
		for _, text := range []string{nodetest.AdminToken, nodetest.WebToken, nodetest.MonitorToken, nodetest.ShopToken, nodetest.WebToken} {
			got := n.AskAs(t, text, "GET", path, "")
			if sees := strings.Contains(got, canary); sees != (text != nodetest.WebToken) || !strings.HasPrefix(got, "200") {
				t.Errorf("%s with %s: got %.3s, shows the shop: %t", path, text, got, sees)
			}
		}
	}
	metrics := n.AskAs(t, nodetest.WebToken, "GET", "/-/metrics", "")
	if strings.Contains(metrics, `db="1"`) || !strings.Contains(metrics, `snakes_token_keys{token="web"} 1`) {
		t.Errorf("want the metrics of the web application, and none of database 1:\n%s", metrics)
	}
	for _, text := range []string{nodetest.AdminToken, nodetest.MonitorToken, nodetest.WebToken} {
		info := n.DialAs(t, text).Do("INFO", "everything")
		if sees := strings.Contains(info, "db1:") || strings.Contains(info, canary); sees != (text != nodetest.WebToken) {
			t.Errorf("INFO with %s shows the shop: %t", text, sees)
		}
	}
}
