package redis

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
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

var (
	errNotWritten = &replication.QuorumError{Written: replication.WrittenNo}
	errUnknown    = &replication.QuorumError{Written: replication.WrittenUnknown}
)

func TestPhpredisNoticesAFailedExec(t *testing.T) {
	const (
		closed   = "closed"
		noEffect = unserved + "this transaction had no effect: ..."
		stepwise = "MULTI | PUSH | EXEC"
		block    = "MULTI, PUSH, PUSH, EXEC"
	)
	// A bar separates the pipelines of a client. last has its final replies.
	for _, c := range []struct {
		err      error
		commands string
		last     []string
	}{
		{errNotWritten, stepwise, []string{"QUEUED", closed}},
		{errUnknown, stepwise, []string{"QUEUED", closed}},
		{replication.ErrDiskFull, stepwise, []string{"QUEUED", closed}},
		{errkind.ErrQuota, stepwise, []string{"QUEUED", "-OOM ..."}},
		{errNotWritten, block, []string{"QUEUED", noEffect, closed}},
		{errUnknown, block, []string{"QUEUED", unserved + "...", unserved + "...", closed}},
		{errkind.ErrQuota, block, []string{"QUEUED", "-OOM ...", "-OOM ...", closed}},

		// A library that resends these pipelines after a disconnect could write twice, or lose its WATCH.
		{errNotWritten, "PUBLISH c x, " + block, []string{noEffect, "-...", closed}},
		{errNotWritten, block + ", PUBLISH c x", []string{noEffect, "-...", "0", closed}},
		{errNotWritten, "ECHO watched | " + block, []string{noEffect, "-...", closed}},
		{errUnknown, "MULTI, PUSH | EXEC", []string{"QUEUED", unserved + "..."}},
		{errUnknown, "MULTI | PUSH, EXEC", []string{unserved + "...", unserved + "...", closed}},
		{errUnknown, stepwise + ", PING", []string{"QUEUED", unserved + "...", "PONG"}},

		// These clients are not phpredis.
		{errNotWritten, "multi, PUSH, exec", []string{"QUEUED", "-TRYAGAIN ..."}},
		{errNotWritten, "multi | PUSH | exec", []string{"QUEUED", "-TRYAGAIN ..."}},
		{errNotWritten, "HELLO 3 | " + block, []string{"QUEUED", "-TRYAGAIN ..."}},
		{errNotWritten, "CLIENT SETINFO lib-name predis | " + stepwise, []string{"QUEUED", "-TRYAGAIN ..."}},
	} {
		for _, push := range []string{"RPUSH jobs x", "CLIENT ID, RPUSH jobs x"} { // CLIENT makes EXEC a barrier
			cluster := newCluster()
			client := cluster.start(t, nil).dial()
			if strings.Contains(c.commands, "watched") {
				client.want("WATCH jobs", "OK")
			}
			cluster.failWith(c.err)
			var got []string
			commands := strings.ReplaceAll(c.commands, "PUSH", push)
			for pipeline := range strings.SplitSeq(commands, " | ") {
				lines := strings.Split(pipeline, ", ")
				client.send(lines...)
				for range lines {
					if reply, err := client.next(); err == nil {
						got = append(got, reply)
					}
				}
			}
			want, isClosed := c.last, c.last[len(c.last)-1] == closed
			if isClosed {
				want = want[:len(want)-1]
				client.wantEnd()
			} else {
				client.want("PING", "PONG")
			}
			matches := func(got, want string) bool {
				prefix, isPrefix := strings.CutSuffix(want, "...")
				return got == want || isPrefix && strings.HasPrefix(got, prefix)
			}
			if len(got) < len(want) || !slices.EqualFunc(got[len(got)-len(want):], want, matches) {
				t.Errorf("%s after %v: got %q, want %q at the end", c.commands, c.err, got, want)
			}
		}
	}
}

func TestPipelinedBlockLeavesPhpredisNoShortReplyToRead(t *testing.T) {
	c := newCluster()
	client := c.start(t, func(c *Config) { c.Writable = func() error { return replication.ErrDiskFull } }).dial()
	c.failWith(replication.ErrDiskFull)
	client.send("MULTI", "SET a 1", "SET b 1", "EXEC")
	client.wantReplies("OK", "QUEUED")
	if first, unread := client.reply(), client.reply(); !strings.HasPrefix(first, unserved) || len(unread) < pipelineLine {
		t.Errorf("got %q and %q", first, unread)
	}
	client.wantEnd()
}

func TestAbortedExecKeepsItsConnection(t *testing.T) {
	n := newCluster().start(t, nil)
	client := n.dial()
	client.want("WATCH a", "OK")
	n.dial().want("SET a 1", "OK")
	client.want("MULTI", "OK", "SET a 2", "QUEUED", "EXEC", "nil")
	client.want("MULTI", "OK", "NOSUCH", "-ERR...", "SET a 2", "QUEUED", "EXEC", "-EXECABORT...")
	client.want("MULTI", "OK", "LLEN a", "QUEUED", "EXEC", "[-WRONGTYPE...")
	client.want("MULTI", "OK", "EXEC", "[]", "GET a", `"1"`)
}
