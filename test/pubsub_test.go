//go:build e2e

package test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// checkKeyEvent returns nil if a new subscriber on one node is notified of a write through another.
// It fails the test if the subscriber stays connected without the event.
func checkKeyEvent(t *testing.T, subscriber, writer *cluster.Node) error {
	raw, err := net.Dial("tcp", subscriber.Addr())
	if err != nil {
		return err
	}
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(time.Minute)) // fails only if raw is closed, which Do reports
	conn := redis.NewConn(raw)
	key := fmt.Sprint("key", time.Now().UnixNano())
	if _, err := conn.Do("subscribe", "__keyspace@0__:"+key); err != nil {
		return err
	}
	if _, err := redisCommand(writer.Addr(), "set", key, "1"); err != nil {
		return err
	}
	want := "message __keyspace@0__:" + key + " set "
	_ = raw.SetDeadline(time.Now().Add(time.Minute))
	got, err := conn.ReadReply()
	if err == nil && string(got) != want || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("%s: got %q and %v, want %q", subscriber, got, err, want)
	}
	return err
}

// Libraries send CONFIG SET once, to the master. Here another node is down at that time.
func TestNotificationSettingSurvivesFailoverAndRestart(t *testing.T) {
	t.Parallel()
	c, name := startForSentinel(t)
	master := agreedMaster(c, name, c.Nodes()...)
	absent, witness := others(c, master)[0], others(c, master)[1]
	absent.Kill()
	c.Await(time.Minute, "notifications are enabled", func() error {
		_, err := redisCommand(master.Addr(), "config", "set", "notify-keyspace-events", "K$")
		return err
	})
	master.Kill()
	absent.Start()
	c.Await(2*time.Minute, "events arrive after the failover", func() error { return checkKeyEvent(t, absent, witness) })

	absent.Kill()
	witness.Kill()
	c.StartAll()
	for _, n := range c.Nodes() {
		c.Await(2*time.Minute, "events arrive after the restart", func() error { return checkKeyEvent(t, n, witness) })
	}
}
