package redis

import (
	"errors"
	"io"
	"math"
	"testing"
	"time"
)

func TestAClientIDMatchesNoClientOfAnotherNode(t *testing.T) {
	c := newCluster()
	a := c.start(t, func(config *Config) { config.Origin = math.MaxUint64 })
	b := c.start(t, func(config *Config) { config.Origin = 1 << 40 })
	id := a.dial().text("client id")
	if len(id) > 14 {
		t.Errorf("the ID %s has more than 14 digits", id)
	}
	b.dial().want("ping", "PONG")
	b.dial().want("client kill id "+id, "0")
	a.dial().want("client kill id "+id, "1")
	b.dial().wantText("info stats", "total_connections_received:3\r\n")
}

// Libraries pass an error reply to one of these commands on to the application, or continue in the wrong state.
func TestTheHandshakeSucceedsOnANodeThatIsNotReady(t *testing.T) {
	n := newCluster().start(t, func(config *Config) {
		withApplicationTokens(config)
		config.Ready = func() error { return errors.New("no quorum") }
	})
	client := n.dialAs("batch")
	client.want("hello 2", "[...", "client setname app", "OK", "client setinfo lib-name ioredis", "OK",
		"select 3", "OK", "readonly", "OK")
	client.wantText("info", "loading:0")
}

func TestAStoppingNodeClosesANewSubscriberWithoutAReply(t *testing.T) {
	n := newCluster().start(t, func(*Config) {})
	n.Stop()
	for _, command := range []string{"subscribe news", "psubscribe news*", "ssubscribe news"} {
		client := n.dial()
		client.send(command)
		client.wantEnd()
	}
}

// A reset would make Node.js drop the replies that it has not read, and its libraries would resend those commands.
func TestARepeatedStopDoesNotResetConnectionsEarly(t *testing.T) {
	t.Parallel()
	n := newCluster().start(t, func(*Config) {})
	client := n.dial()
	client.want("incr n", "1")
	began := time.Now()
	n.Stop()
	client.wantEnd()
	for err := error(nil); err == nil; time.Sleep(10 * time.Millisecond) {
		n.Stop()
		_, err = io.WriteString(client, "ping\r\n")
	}
	if took := time.Since(began); took < 500*time.Millisecond {
		t.Errorf("the connection was reset after %v", took)
	}
}

func TestAFormerMasterRunsNoWriteThatNodeRedisMayAbandon(t *testing.T) {
	n := newCluster().start(t, func(config *Config) { config.Members = func() int { return 3 } })
	dial := func(library string) *testClient {
		client := n.dial()
		client.want("client setinfo lib-name "+library, "OK")
		return client
	}
	n.AwaitReplies(t.Context())
	n.switchEnd.Store(new(n.switchEnd.Load().Add(time.Hour))) // however slow the machine is
	switching := dial("node-redis")
	switching.send("incr n", "incr n")
	switching.wantEnd()
	dial("ioredis").want("incr n", "1")
	n.switchEnd.Store(new(time.Now()))
	dial("node-redis").want("incr n", "2")
}
