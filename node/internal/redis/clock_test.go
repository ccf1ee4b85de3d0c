package redis

import (
	"sync/atomic"
	"testing"
	"time"
)

// startWithDriftingWall returns a client of a node whose wall offset grows by an hour whenever it is read.
func startWithDriftingWall(t *testing.T, c *cluster) *testClient {
	var offset atomic.Int64
	return c.start(t, func(config *Config) {
		config.ToWall = func(ms int64) int64 { return ms + offset.Add(time.Hour.Milliseconds()) }
	}).dial()
}

func TestTTLIsExactWhileTheWallOffsetChanges(t *testing.T) {
	c := newCluster()
	client := startWithDriftingWall(t, c)
	began, _ := c.Replica.ClusterTime()
	for _, step := range []struct {
		command, reply string
		ttl            time.Duration
	}{
		{"SET k 1 EX 3600", "OK", time.Hour},
		{"TTL k", "3...", time.Hour},
		{"EXPIRE k 7200", "1", 2 * time.Hour},
		{"INCR k", "2", 2 * time.Hour},
		{`EVAL "return redis.call('expire', KEYS[1], 3600)" 1 k`, "1", time.Hour},
	} {
		client.want(step.command, step.reply)
		now, _ := c.Replica.ClusterTime()
		c.wantExpiry("k", began.Add(step.ttl), now.Add(step.ttl))
	}
}

func TestCopyKeepsTheExpiryTimeWhileTheWallOffsetChanges(t *testing.T) {
	c := newCluster()
	client := startWithDriftingWall(t, c)
	client.want("SET k 1 EX 3600", "OK", "SET old 2 EX 7200", "OK")
	want := time.UnixMilli(c.record("k").Ends)
	for key, command := range map[string]string{
		"new":      "COPY k new",
		"old":      "COPY k old REPLACE",
		"scripted": `EVAL "return redis.call('copy', KEYS[1], KEYS[2])" 2 k scripted`,
	} {
		client.want(command, "1")
		c.wantExpiry(key, want, want)
	}
}
