package databases

import (
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestApplicationsHaveSeparateChannelsAndEvents(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.RedisTokens)
	shop, site, admin := n.DialAs(t, nodetest.ShopToken), n.DialAs(t, nodetest.WebToken), n.DialAs(t, nodetest.AdminToken)
	shop.Want("config set notify-keyspace-events EA", "+OK")
	n.DialAs(t, nodetest.MonitorToken).Want("config set notify-keyspace-events EA", "-NOPERM...")
	for _, other := range []*nodetest.RedisClient{site, admin} {
		other.Want("config get notify*", "notify-keyspace-events ")
		if got := other.Do("config", "set", "notify-keyspace-events", ""); got != "+OK" {
			t.Errorf("got %s", got)
		}
	}
	wantEvent := nodetest.SubscribeHTTP(t, n.NewClient(t, nodetest.ShopToken), client.Subscription{Pattern: "*"})
	site.Want("set config/web/a 1", "+OK", "publish c foreign", ":0")
	admin.Want("select 10", "+OK", "set k 1", "+OK", "publish c foreign", ":0")
	for token, want := range map[string]int{nodetest.WebToken: 0, nodetest.ShopToken: 1} {
		if got, err := n.NewClient(t, token).Publish(t.Context(), "c", []byte(token)); got != want || err != nil {
			t.Errorf("got %d and %v, want %d", got, err, want)
		}
	}
	wantEvent(client.Received, nodetest.ShopToken)
	admin.Want("select 1", "+OK", "set own 1", "+OK")
	wantEvent(client.Received, "own")
	shop.Do("config", "set", "notify-keyspace-events", "")
	shop.Want("set silent 1", "+OK", "publish c last", ":1")
	wantEvent(client.Received, "last")
}

func TestTokensCannotRemoveEachOthersFlags(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, "write "+nodetest.ShopToken+"\nread "+nodetest.WebToken+"\nadmin "+nodetest.AdminToken+" name=operator\n")
	set := func(token, flags, want string) {
		t.Helper()
		c := n.DialAs(t, token)
		if got := c.Do("config", "set", "notify-keyspace-events", flags); got != "+OK" {
			t.Fatalf("got %s", got)
		}
		c.Want("config get notify*", "notify-keyspace-events "+want)
	}
	set(nodetest.ShopToken, "Ex", "xE")
	set(nodetest.WebToken, "Kx", "xKE")
	set(nodetest.AdminToken, "", "xKE")
	set(nodetest.WebToken, "", "xE")
	set(nodetest.ShopToken, "", "")
}
