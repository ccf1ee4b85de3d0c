package api

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestAConnectionNeverMixesThePermissionsOfTwoTokens(t *testing.T) {
	t.Parallel()
	const reader, shopReader = "token-that-only-reads", "token-that-reads-the-shop"
	n := embedded.RunShared(t, nodetest.SharedTokens+"read "+reader+" db=2\nread "+shopReader+" db=1\n")
	n.DialAs(t, nodetest.AdminToken).Want("select 1", "+OK", "set k kept", "+OK", "select 2", "+OK", "set k kept", "+OK")
	for _, text := range []string{reader, shopReader} {
		n.DialAs(t, nodetest.ShopToken).Want("multi", "+OK", "auth "+text, "+QUEUED", "set k x", "+QUEUED", "flushdb", "+QUEUED", "get k", "+QUEUED",
			"exec", "-CROSSSLOT...", "get k", "kept")
	}

	pipeline := n.DialAs(t, nodetest.ShopToken)
	if _, err := io.WriteString(pipeline, "set k mine\r\nauth "+reader+"\r\nget k\r\n"); err != nil {
		t.Fatal(err)
	}
	if got := pipeline.ReadReply() + pipeline.ReadReply() + pipeline.ReadReply(); got != "+OK+OKkept" {
		t.Errorf("AUTH in a pipeline: got %s", got)
	}
}

func TestOpenConnectionsFollowTheTokenFile(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.RedisTokens)
	n.DialAs(t, nodetest.AdminToken).Want("set config/web/secret x", "+OK", "select 2", "+OK", "set k two", "+OK")
	shop, site, admin := n.DialAs(t, nodetest.ShopToken), n.DialAs(t, nodetest.WebToken), n.DialAs(t, nodetest.AdminToken)
	site.Want("multi", "+OK", "get config/web/secret", "+QUEUED")
	admin.Want("multi", "+OK", "flushall", "+QUEUED")

	n.Reload(t, "write "+nodetest.ShopToken+" db=2\nwrite "+nodetest.WebToken+" db=0 prefix=config/web/public/\n")
	site.Want("exec", "-EXECABORT...", "get config/web/secret", "-NOPERM...", "set config/web/public/a 1", "+OK")
	admin.Want("exec", "-NOAUTH...")
	shop.Want("set k x", "-NOPERM...")
	if _, err := shop.In.ReadByte(); err != io.EOF {
		t.Errorf("after the database of a token has changed: got %v, want the connection to close", err)
	}
	n.DialAs(t, nodetest.ShopToken).Want("get k", "two")
}

func TestANodeRelaysOnlyTheViewsOfKnownNodes(t *testing.T) {
	t.Parallel()
	nodes, _ := embedded.RunThreeWithTokens(t, nodetest.EvictingTokens)
	var got string
	nodetest.Await(t, "the relayed view", func() bool {
		got = nodes[0].AskAs(t, nodetest.ShopToken, "GET", "/-/members?address="+nodes[1].Address(), "")
		return strings.Contains(got, `"self":"n1"`)
	})
	if strings.Contains(got, `"9/"`) {
		t.Errorf("the view reveals the scope of another token: %s", got)
	}
	stranger := embedded.RunShared(t, nodetest.SharedTokens)
	if got := nodes[0].AskAs(t, nodetest.ShopToken, "GET", "/-/members?address="+stranger.Address(), ""); !strings.HasPrefix(got, "404") {
		t.Errorf("got %s for a node of another cluster", got)
	}
}

func TestHTTPRejectsAnInvalidCollection(t *testing.T) {
	n := embedded.RunShared(t, nodetest.SharedTokens)
	shop := n.DialAs(t, nodetest.ShopToken)
	shop.Want("set k old", "+OK")
	for kind, value := range map[string]string{"hash": `{"a":`, "set": `{}`, "zset": `{"a":"b"}`, "list": `[[]]`} {
		contentType := "application/json; redis=" + kind
		response := n.Request(t, nodetest.ShopToken, http.MethodPut, "/1/k", value, "Content-Type", contentType)
		_ = response.Body.Close()
		batch := fmt.Sprintf(`[{"put":"1/k","value":%q,"type":%q}]`, value, contentType)
		got := n.AskAs(t, nodetest.ShopToken, http.MethodPost, "/-/batch", batch)
		if response.StatusCode != http.StatusBadRequest || !strings.Contains(got, "invalid JSON for a Redis "+kind) {
			t.Errorf("%s: got %d, and in a batch %s", kind, response.StatusCode, got)
		}
	}
	shop.Want("get k", "old")
}
