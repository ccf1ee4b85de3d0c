package node

import (
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// wantMessages fails unless these are the next messages.
func wantMessages(c *nodetest.RedisClient, messages ...string) {
	c.T.Helper()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	for _, want := range messages {
		if got := c.ReadReply(); got != want {
			c.T.Fatalf("got %q, want %q", got, want)
		}
	}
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
	overRedis := b.DialRedis(t)
	overRedis.Want("subscribe news", "subscribe news :1")
	wantEvent := nodetest.SubscribeHTTP(t, b.NewClient(t, ""), client.Subscription{Pattern: "n*"})
	a.DialRedis(t).Want("publish news hello", ":2", "pubsub numsub news", "news :1", "pubsub numpat", ":1")
	wantMessages(overRedis, "message news hello")
	wantEvent(client.Received, "hello")
	publisher := a.NewClient(t, "")
	for _, data := range []string{"", "two\nlines", "\xff\x00", strings.Repeat("x", 1<<20)} {
		if receivers, err := publisher.Publish(t.Context(), "news", []byte(data)); receivers != 2 || err != nil {
			t.Fatalf("got %d and %v", receivers, err)
		}
		wantMessages(overRedis, "message news "+data)
		wantEvent(client.Received, data)
	}
	for target, status := range map[string]string{
		"POST /-/publish": "400", "GET /-/subscribe": "400", "GET /-/subscribe?channel=a&pattern=b": "400",
		"POST /-/publish?channel=-sdown": "403", "GET /-/subscribe?channel=" + strings.Repeat("x", pubsub.MaxChannel+1): "413",
	} {
		method, path, _ := strings.Cut(target, " ")
		if got := a.Ask(t, method, path, ""); !strings.HasPrefix(got, status) {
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
	writer, sub := a.DialRedis(t), b.DialRedis(t)
	writer.Want("config set notify-keyspace-events Kg", "+OK", "config set notify-keyspace-events $xh", "+OK",
		"config set notify-keyspace-events Q", "-ERR CONFIG SET failed...", "select 1", "+OK")
	sub.Want("config get notify-keyspace-events", "notify-keyspace-events g$hxK",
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
		if got := writer.Do(strings.Fields(step[0])...); strings.HasPrefix(got, "-") {
			t.Fatalf("%s: got %s", step[0], got)
		}
		for event := range strings.FieldsFuncSeq(step[1], func(c rune) bool { return c == ',' }) {
			wantMessages(sub, "pmessage __keyspace@1__:* __keyspace@1__:"+event)
		}
	}
	writer.Want("flushall", "+OK", "config get notify*", "notify-keyspace-events g$hxK")
	wantMessages(sub, "pmessage __keyspace@1__:* __keyspace@1__:h del")
}
