package api

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func backUp(n *embedded.Node, t testing.TB) []byte {
	return []byte(strings.TrimPrefix(n.WantStatus(t, nodetest.AdminToken, "GET /-/backup", 200), "200 "))
}

func TestInvalidTokenRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.OnlyAdmin)
	shop := n.CreateToken(t, "shop", "")
	for _, request := range []string{
		"POST /-/tokens", "POST /-/tokens?name=a&role=admin", "POST /-/tokens?name=a&role=", "POST /-/tokens?name=a&db=",
		"POST /-/tokens?name=a&prefix=", "POST /-/tokens?name=a&prefix=-/", "POST /-/tokens?name=a%0Ab",
		"POST /-/tokens?name=a&database=1", "POST /-/tokens?name=a&db=1&db=2", "POST /-/tokens?name=a db=1",
		"POST /-/tokens?name=" + shop.Token,
		"DELETE /-/tokens", "DELETE /-/tokens?name=", "DELETE /-/tokens?name=shop&id=",
	} {
		n.WantStatus(t, nodetest.AdminToken, request, 400)
	}
	n.WantStatus(t, nodetest.AdminToken, "DELETE /-/tokens?name=other&id="+shop.ID, 404)
	n.WantStatus(t, shop.Token, "POST /-/tokens?name=a", 403)
	if got, err := n.AdminClient(t).Tokens(t.Context()); len(got) != 1 {
		t.Errorf("got %+v, %v, want one token", got, err)
	}
}

func TestRevocationClosesIdleListeners(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.OnlyAdmin+"write "+nodetest.ShopToken)
	for text, revoke := range map[string]func(){
		nodetest.ShopToken:                 func() { n.Reload(t, nodetest.OnlyAdmin) },
		n.CreateToken(t, "shop", "").Token: func() { n.RevokeToken(t, "shop") },
	} {
		listeners := make(map[string]io.ReadCloser)
		for _, line := range []string{"subscribe news", "psubscribe n*", "subscribe +switch-master", "monitor"} {
			c := n.DialAs(t, text)
			if got := c.Do(strings.Fields(line)...); strings.HasPrefix(got, "-") {
				t.Fatalf("%s: %s", line, got)
			}
			listeners[line] = c
		}
		for _, target := range []string{"/-/watch", "/-/subscribe?channel=news", "/-/events"} {
			listeners[target] = n.Request(t, text, "GET", target, "").Body
		}
		ordinary := n.DialAs(t, text)
		revoke()
		for name, listener := range listeners {
			if _, err := io.Copy(io.Discard, listener); err != nil {
				t.Errorf("%s: got %v, want a closed connection", name, err)
			}
			listener.Close()
		}
		ordinary.Want("get k", "-NOAUTH...")
	}
}

func TestAttributesOfStoredTokensApplyOnANodeWithAPassword(t *testing.T) {
	t.Parallel()
	for _, databases := range [][]string{nil, {"1-2"}} {
		n := embedded.Run(t, node.Config{Password: nodetest.AdminToken, AnyKeys: true, AtomicDatabases: databases})
		nodetest.Await(t, "a ready node", func() bool { return n.IsReady(t) })
		shop := n.CreateToken(t, "shop", "db=1 max-size=16KiB bulk-delete=deny")
		n.WantStatus(t, shop.Token, "PUT /2/k v", 403)
		c := n.DialAs(t, shop.Token)
		c.Want("set k v", "+OK", "select 2", "-NOPERM...", "flushdb", "-NOPERM...")
		nodetest.Await(t, "the size limit", func() bool { return strings.HasPrefix(c.Do("set", rand.Text(), "v"), "-OOM") })

		cache := n.DialAs(t, n.CreateToken(t, "cache", "db=2 max-size=16KiB evict=true").Token)
		for i := range 10 {
			cache.Want(fmt.Sprintf("set k%d v", i), "+OK")
		}
		nodetest.Await(t, "an eviction", func() bool { return cache.Do("dbsize") != ":10" })

		if metrics := n.WantStatus(t, nodetest.AdminToken, "GET /-/metrics", 200); !strings.Contains(metrics, `token="shop"`) {
			t.Error("the metrics lack the token's name")
		}
		if got := n.MembersAs(t, nodetest.AdminToken).Tokens[1]; got.ID != shop.ID || got.Connections != 1 {
			t.Errorf("got the usage %+v, want the ID %s and one connection", got, shop.ID)
		}
	}
}

// A clone has the ID of the original cluster, so its record has the same key and can be newer.
func TestABackupOfACloneDoesNotChangeTokens(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.OnlyAdmin)
	shop := n.CreateToken(t, "shop", "")
	n.Stop(t)()
	data := t.TempDir()
	cluster.Must(t, os.CopyFS(data, os.DirFS(n.Config.Data)))
	n = embedded.RunWithTokens(t, node.Config{Data: n.Config.Data}, nodetest.OnlyAdmin)
	n.WantStatus(t, shop.Token, "PUT /k v", 201)
	n.RevokeToken(t, "shop")
	clone := embedded.RunWithTokens(t, node.Config{Data: data}, nodetest.OnlyAdmin)
	clone.CreateToken(t, "staging", "")
	for _, options := range []client.RestoreOptions{{}, {AsNew: true}, {Tokens: true, DryRun: true}} {
		_, err := n.AdminClient(t).Restore(t.Context(), bytes.NewReader(backUp(clone, t)), options)
		cluster.Must(t, err)
		if got, err := n.AdminClient(t).Tokens(t.Context()); len(got) > 0 || err != nil {
			t.Errorf("%+v: got the tokens %+v, %v, want none", options, got, err)
		}
	}
}

func TestANewSizeLimitAppliesToOpenConnections(t *testing.T) {
	t.Parallel()
	nodes, _ := embedded.RunThreeWithTokens(t, nodetest.OnlyAdmin)
	nodes[0].AwaitStatus(t, nodetest.AdminToken, "PUT /-/databases/1?atomic=true", 200)
	large := "set k " + strings.Repeat("v", 20_000)
	for _, database := range []string{"1", "2"} {
		var conns []*nodetest.RedisClient
		for _, n := range nodes {
			c := n.DialAs(t, n.CreateToken(t, "shop"+database, "max-size=8KiB db="+database).Token)
			c.Want(large, "-OOM...")
			conns = append(conns, c)
		}
		change := client.TokenUpdate{MaxSize: "1MiB"}
		updated, err := nodes[1].AdminClient(t).UpdateToken(t.Context(), "shop"+database, "", change)
		cluster.Must(t, err)
		if len(updated.Tokens) != len(nodes) {
			t.Errorf("got %+v, want all tokens of that name", updated)
		}
		for _, c := range conns {
			c.Want(large, "+OK")
		}
	}
}

func TestBulkDeletesCanBeDenied(t *testing.T) {
	t.Parallel()
	for _, scope := range []string{"", " db=1"} {
		n := embedded.RunShared(t, "write "+nodetest.ShopToken+scope)
		c := n.DialAs(t, nodetest.ShopToken)
		c.Want("select 1", "+OK", "set a 1", "+OK", "set b 2", "+OK")
		n.Reload(t, "write "+nodetest.ShopToken+scope+" bulk-delete=deny")
		c.Want("flushdb", "-NOPERM...", "flushall async", "-NOPERM...", "del b", ":1")
		for _, target := range []string{"/-/keys?prefix=1/", "/-/keys?all=1"} {
			if got := n.AskAs(t, nodetest.ShopToken, "DELETE", target, ""); !strings.HasPrefix(got, "403 ") {
				t.Errorf("DELETE %s with the scope %q: got %s, want 403", target, scope, got)
			}
		}
		c.Want("get a", "1")
		n.Reload(t, "write "+nodetest.ShopToken+scope+" bulk-delete=allow")
		c.Want("flushdb", "+OK", "exists a", ":0")
	}
}
