package node

import (
	"context"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
)

// wantMessages fails unless these are the next messages.
func (c *redisClient) wantMessages(messages ...string) {
	c.t.Helper()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	for _, want := range messages {
		if got := c.readReply(); got != want {
			c.t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func (r *running) newClient(t *testing.T, token string) *client.Client {
	c, err := client.New(client.Config{Servers: []string{"http://" + r.Address()}, Token: token})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// subscribeHTTP subscribes, and returns a function that checks the next event.
func subscribeHTTP(t *testing.T, c *client.Client, sub client.Subscription) func(client.MessageType, string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	next, stop := iter.Pull2(c.Subscribe(ctx, sub))
	t.Cleanup(stop)
	t.Cleanup(cancel)
	want := func(kind client.MessageType, data string) {
		t.Helper()
		if m, err, _ := next(); err != nil || m.Type != kind || string(m.Data) != data {
			t.Fatalf("got %s %.40q and %v, want %s %.40q", m.Type, m.Data, err, kind, data)
		}
	}
	want(client.Subscribed, "")
	return want
}

// awaitRoster waits until each node has a settled roster of all nodes.
func awaitRoster(t *testing.T, nodes ...*running) {
	for _, n := range nodes {
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			view := (&lifecycle.PubSubViews{Membership: n.membership}).Current()
			if len(view.Rosters) == 1 && len(view.Rosters[0]) == len(nodes) && len(view.Peers) == len(nodes)-1 {
				break
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("the view is still %+v", view)
			}
		}
	}
}

func TestMessagesCrossNodesAndProtocols(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	awaitRoster(t, a, b)
	overRedis := b.dialRedis(t)
	overRedis.want("subscribe news", "subscribe news :1")
	wantEvent := subscribeHTTP(t, b.newClient(t, ""), client.Subscription{Pattern: "n*"})
	a.dialRedis(t).want("publish news hello", ":2", "pubsub numsub news", "news :1", "pubsub numpat", ":1")
	overRedis.wantMessages("message news hello")
	wantEvent(client.Received, "hello")
	publisher := a.newClient(t, "")
	for _, data := range []string{"", "two\nlines", "\xff\x00", strings.Repeat("x", 1<<20)} {
		if receivers, err := publisher.Publish(t.Context(), "news", []byte(data)); receivers != 2 || err != nil {
			t.Fatalf("got %d and %v", receivers, err)
		}
		overRedis.wantMessages("message news " + data)
		wantEvent(client.Received, data)
	}
	for target, status := range map[string]string{
		"POST /-/publish": "400", "GET /-/subscribe": "400", "GET /-/subscribe?channel=a&pattern=b": "400",
		"POST /-/publish?channel=-sdown": "403", "GET /-/subscribe?channel=" + strings.Repeat("x", pubsub.MaxChannel+1): "413",
	} {
		method, path, _ := strings.Cut(target, " ")
		if got := a.ask(t, method, path, ""); !strings.HasPrefix(got, status) {
			t.Errorf("%.50s: got %s, want %s", target, got, status)
		}
	}
	if err := b.Drain(); err != nil {
		t.Fatal(err)
	}
	wantEvent(client.Disconnected, "")
	wantEvent(client.Subscribed, "")
}

func TestKeyspaceEventsFollowWritesThroughAnotherNode(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	awaitRoster(t, a, b)
	writer, sub := a.dialRedis(t), b.dialRedis(t)
	writer.want("config set notify-keyspace-events Kg", "+OK", "config set notify-keyspace-events $xh", "+OK",
		"config set notify-keyspace-events Q", "-ERR CONFIG SET failed...", "select 1", "+OK")
	sub.want("config get notify-keyspace-events", "notify-keyspace-events g$hxK",
		"psubscribe __keyspace@1__:*", "psubscribe __keyspace@1__:* :1")
	for _, step := range [][2]string{
		{"set é 1", "é set"},
		{"expire é 100", "é expire"},
		{"persist é", "é persist"},
		{"set é 2 ex 200", "é set,é expire"},
		{"set é 2 ex 100", "é expire"},
		{"incr é", "é set"},
		{"rename é k", "é rename_from,k set,k expire"},
		{"del missing é k", "k del"},
		{"hset h f v", "h hset"},
		{"set timer 1 px 100", "timer set,timer expire,timer expired"},
		{"exists timer", ""},
		{"set timer 2", "timer set"},
		{"del timer", "timer del"},
	} {
		if got := writer.do(strings.Fields(step[0])...); strings.HasPrefix(got, "-") {
			t.Fatalf("%s: got %s", step[0], got)
		}
		for event := range strings.FieldsFuncSeq(step[1], func(c rune) bool { return c == ',' }) {
			sub.wantMessages("pmessage __keyspace@1__:* __keyspace@1__:" + event)
		}
	}
	writer.want("flushall", "+OK", "config get notify*", "notify-keyspace-events g$hxK")
	sub.wantMessages("pmessage __keyspace@1__:* __keyspace@1__:h del")
}

func TestApplicationsHaveSeparateChannelsAndEvents(t *testing.T) {
	t.Parallel()
	n := runShared(t, redisTokens)
	shop, site, admin := n.dialAs(t, shopToken), n.dialAs(t, webToken), n.dialAs(t, adminToken)
	shop.want("config set notify-keyspace-events EA", "+OK")
	n.dialAs(t, monitorToken).want("config set notify-keyspace-events EA", "-NOPERM...")
	for _, other := range []*redisClient{site, admin} {
		other.want("config get notify*", "notify-keyspace-events ")
		if got := other.do("config", "set", "notify-keyspace-events", ""); got != "+OK" {
			t.Errorf("got %s", got)
		}
	}
	wantEvent := subscribeHTTP(t, n.newClient(t, shopToken), client.Subscription{Pattern: "*"})
	site.want("set config/web/a 1", "+OK", "publish c foreign", ":0")
	admin.want("select 10", "+OK", "set k 1", "+OK", "publish c foreign", ":0")
	for token, want := range map[string]int{webToken: 0, shopToken: 1} {
		if got, err := n.newClient(t, token).Publish(t.Context(), "c", []byte(token)); got != want || err != nil {
			t.Errorf("got %d and %v, want %d", got, err, want)
		}
	}
	wantEvent(client.Received, shopToken)
	admin.want("select 1", "+OK", "set own 1", "+OK")
	wantEvent(client.Received, "own")
	shop.do("config", "set", "notify-keyspace-events", "")
	shop.want("set silent 1", "+OK", "publish c last", ":1")
	wantEvent(client.Received, "last")
}

func TestTokensCannotRemoveEachOthersFlags(t *testing.T) {
	t.Parallel()
	n := runShared(t, "write "+shopToken+"\nread "+webToken+"\nadmin "+adminToken+" name=operator\n")
	set := func(token, flags, want string) {
		t.Helper()
		c := n.dialAs(t, token)
		if got := c.do("config", "set", "notify-keyspace-events", flags); got != "+OK" {
			t.Fatalf("got %s", got)
		}
		c.want("config get notify*", "notify-keyspace-events "+want)
	}
	set(shopToken, "Ex", "xE")
	set(webToken, "Kx", "xKE")
	set(adminToken, "", "xKE")
	set(webToken, "", "xE")
	set(shopToken, "", "")
}
