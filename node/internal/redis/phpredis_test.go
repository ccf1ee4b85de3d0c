package redis

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/replication"
)

// unserved starts an ERR reply that is not the client's fault, for a client without a library name.
const unserved = "-ERR AUTHORITATIVE reply not available: "

func TestOnlyPossiblePhpredisClientsGetOtherErrors(t *testing.T) {
	c := newCluster()
	n := c.start(t, func(config *Config) { config.Writable = func() error { return replication.ErrNotReady } })
	for greeting, mayBePhpredis := range map[string]bool{
		"ping": true,
		"client setinfo lib-name PhpRedis(laravel)": true,
		"client setinfo lib-name predis":            false,
		"hello 3":                                   false,
	} {
		client := n.dial()
		client.want(greeting, "...")
		prefix, queued := "-ERR ", "QUEUED"
		if mayBePhpredis {
			prefix, queued = unserved, unserved+"..."
		}
		c.failWith(replication.ErrDiskFull)
		client.want("set a 1", prefix+"This node has no disk space...")
		c.setFails(nil)
		client.want(`eval "return redis.error_reply('ERR mine')" 0`, "-ERR mine", "get", "-ERR wrong number...")
		client.want("multi", "OK", "set a 1", queued, "discard", "OK")
	}
}

func TestABlockFailsWhileItIsQueuedWithoutAMajority(t *testing.T) {
	var isIsolated atomic.Bool
	check := func() error {
		if isIsolated.Load() {
			return &replication.QuorumError{Written: replication.WrittenNo}
		}
		return nil
	}
	client := newCluster().start(t, func(c *Config) { c.Writable, c.Ready = check, check }).dial()
	for end, reply := range map[string]string{"exec": "-TRYAGAIN ...", "discard": "OK"} {
		client.want("multi", "OK", "set a 1", "QUEUED")
		isIsolated.Store(true)
		client.want("get a", "QUEUED")
		client.send("del b")
		failure := client.reply()
		if !strings.HasPrefix(failure, unserved) {
			t.Fatalf("got %s for a write", failure)
		}
		isIsolated.Store(false)
		client.want("set c 1", failure)
		client.want("get a", failure)
		client.want(end, reply)
		client.want("exists a c", "0", "multi", "OK", "set d 1", "QUEUED", "exec", "[OK]")
	}
}

func TestAConnectionEndsAfterAPipelineWithARejectedBlock(t *testing.T) {
	client := newCluster().start(t, func(c *Config) { c.Writable = func() error { return replication.ErrDiskFull } }).dial()
	client.want("multi", "OK", "set a 1", unserved+"...", "exec", unserved+"...", "exists a", "0")
	client.wantEnd()
}
