package node

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// A client that copies the values of a watch to other keys gets collections of the same types.
func TestAWatchPreservesTheTypeOfACollection(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens)
	redis := n.DialAs(t, nodetest.AdminToken)
	redis.Want("hset from:hash f v", ":1", "sadd from:set m", ":1", "zadd from:zset 1.5 m", ":1", "rpush from:list e", ":1")
	n.awaitWriteBacks(t)
	c, err := client.New(client.Config{Servers: []string{n.Address()}, Token: nodetest.AdminToken})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for e, err := range c.Watch(ctx, client.Watch{Prefix: "0/from:", Values: true, Complete: true, Marker: client.Beginning}) {
		if err == nil && e.Type == client.Put {
			_, err = c.Put(ctx, strings.Replace(e.Key, "/", "/copy:", 1), *e.Value, client.Default)
		}
		if err != nil {
			t.Fatal(err)
		}
		if e.Type == client.Complete {
			break
		}
	}
	redis.Want("hget copy:from:hash f", "v", "sismember copy:from:set m", ":1", "zscore copy:from:zset m", "1.5", "lindex copy:from:list 0", "e")
}
