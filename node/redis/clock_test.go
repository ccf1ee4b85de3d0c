package redis

import (
	"sync/atomic"
	"testing"
	"time"
)

func TestTTLIsExactWhileTheWallOffsetChanges(t *testing.T) {
	keys := newCluster()
	now := time.Now()
	var offset atomic.Int64
	c := keys.start(t, func(config *Config) {
		config.Now = func() (time.Time, bool) { return now, true }
		config.ToWall = func(ms int64) int64 { return ms + offset.Add(1000) }
	}).dial()
	for _, step := range []struct {
		command, reply string
		ttl            time.Duration
	}{
		{"SET k 1 EX 3600", "OK", time.Hour},
		{"TTL k", "3600", time.Hour},
		{"EXPIRE k 7200", "1", 2 * time.Hour},
		{"INCR k", "2", 2 * time.Hour},
		{`EVAL "return redis.call('expire', KEYS[1], 3600)" 1 k`, "1", time.Hour},
	} {
		c.want(step.command, step.reply)
		stored, err := keys.Lookup("k")
		if want := now.Add(step.ttl).UnixMilli(); err != nil || stored.Ends != want {
			t.Errorf("%s: the key expires at %d (%v), want %d", step.command, stored.Ends, err, want)
		}
	}
}

func TestCopyKeepsTheExpiryTimeWhileTheWallOffsetChanges(t *testing.T) {
	keys := newCluster()
	now := time.Now()
	var offset atomic.Int64
	c := keys.start(t, func(config *Config) {
		config.NonAtomic = true
		config.Now = func() (time.Time, bool) { return now, true }
		config.ToWall = func(ms int64) int64 { return ms + offset.Add(1000) }
	}).dial()
	c.want("SET k 1 EX 3600", "OK", "SET old 2 EX 7200", "OK")
	for key, command := range map[string]string{
		"new":      "COPY k new",
		"old":      "COPY k old REPLACE",
		"2/k":      "COPY k k DB 2",
		"scripted": `EVAL "return redis.call('copy', KEYS[1], KEYS[2])" 2 k scripted`,
	} {
		c.want(command, "1")
		stored, err := keys.Lookup(key)
		if want := now.Add(time.Hour).UnixMilli(); err != nil || stored.Ends != want {
			t.Errorf("%s: the copy expires at %d (%v), want %d", command, stored.Ends, err, want)
		}
	}
}
