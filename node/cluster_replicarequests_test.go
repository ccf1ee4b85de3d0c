package node

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestReplicaServesEveryKindOfRequest(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a"})
	a.createDatabase(t, head.Settings{})
	x := run(t, Config{Name: "x", Join: []string{a.Address()}, Replica: true})
	nodetest.Await(t, "a ready replica that the member knows", func() bool {
		known, _ := a.membership.Snapshot().Member(x.id)
		return known.Replica && known.Live && x.status.Ready() == nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	t.Run("keys", func(t *testing.T) {
		c := x.DialRedis(t)
		c.Want("set n 1 ex 1000", "+OK", "incr n", ":2", "set n 5 nx", "$-1", "rename n m", "+OK", "keys *", "m",
			"eval return(redis.call('incr',KEYS[1])) 1 m", ":3", "get m", "3", "readonly", "+OK", "get m", "3",
			"flushdb", "+OK")
		a.DialRedis(t).Want("exists m", ":0")
	})
	t.Run("messages", func(t *testing.T) {
		sub := x.DialRedis(t)
		sub.Want("config set notify-keyspace-events K$", "+OK",
			"subscribe news", "subscribe news :1", "subscribe __keyspace@0__:k", "subscribe __keyspace@0__:k :2")
		writer := a.DialRedis(t)
		writer.Want("publish news hello", ":0", "pubsub numsub news", "news :1")
		wantMessages(sub, "message news hello")
		writer.Want("set k v", "+OK")
		wantMessages(sub, "message __keyspace@0__:k set")
	})
	t.Run("watch", func(t *testing.T) {
		a.Ask(t, "PUT", "/watched", "1")
		var values []string
		for event, err := range x.NewClient(t, "").Watch(ctx, client.Watch{Key: "watched", Values: true, Marker: client.Beginning}) {
			if err != nil {
				t.Fatalf("got %v after %v", err, values)
			}
			if event.Value == nil {
				continue
			}
			if values = append(values, string(event.Value.Data)); len(values) == 2 {
				break
			}
			a.Ask(t, "PUT", "/watched", "2")
		}
		if got := strings.Join(values, " "); got != "1 2" {
			t.Errorf("got %s", got)
		}
	})
	t.Run("lock", func(t *testing.T) {
		for _, n := range []*running{x, a} {
			lock, err := n.NewClient(t, "").Lock(ctx, "lock", client.LockConfig{})
			if err == nil {
				err = lock.Unlock(ctx)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	})
	t.Run("database", func(t *testing.T) {
		x.DialDatabase(t).WantExec("[OK 1]", "set a 1", "incr b")
		onReplica, onMember := x.block(t, "blpop first 0"), a.block(t, "blpop second 0")
		a.DialDatabase(t).Want("rpush first 1", "1")
		x.DialDatabase(t).Want("rpush second 2", "1")
		onReplica.WantNext("[first 1]")
		onMember.WantNext("[second 2]")
	})
	t.Run("Sentinel", func(t *testing.T) {
		host, port, _ := net.SplitHostPort(a.Address())
		x.DialRedis(t).Want("sentinel get-master-addr-by-name snakes", host+" "+port)
	})
}
