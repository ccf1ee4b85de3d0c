package node

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

func TestAcceptedValuesOutliveALowerLimit(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a", Memory: mediumNode})
	a.createDatabase(t, head.Settings{})
	job := strings.Repeat("j", 2*DefaultMaxValue)
	largest := strings.Repeat("j", 9<<20) // a sorted set stores it twice, which exceeds the usual limit on writes
	check := func(c databaseClient, want string, command ...string) {
		t.Helper()
		if got := c.doRetrying(command...); !strings.HasPrefix(got, want) {
			t.Fatalf("%.60q: got %.300s, want %.20s", command, got, want)
		}
	}
	check(a.dialDatabase(t), "1", "rpush", "queue", job)
	check(a.dialDatabase(t), "1", "rpush", "largest", largest)
	b := run(t, Config{Name: "b", Memory: smallNode, Join: []string{a.Address()}})
	awaitTrue(t, "a small member", func() bool { return b.status.Ready() == nil })
	check(b.dialDatabase(t), "1", "eval", "return redis.call('zadd', 'twice', 1, redis.call('lpop', 'largest'))", "0")
	for _, n := range []*running{a, b} {
		c := n.dialDatabase(t)
		check(c, "-TOOLARGE", "rpush", "queue", job)
		check(c, "-TOOLARGE", "eval", "redis.call('rpush', 'new', ARGV[1])", "0", job)
		check(c, job, "blmove", "queue", "active", "left", "right", "1")
		check(c, job, "lmove", "active", "active", "left", "right")
		check(c, "1", "copy", "active", "copy")
		check(c, "1", "lrem", "copy", "1", job)
		check(c, "1", "eval", "return redis.call('zadd', 'reserved', 1, redis.call('lpop', 'active'))", "0")
		check(c, "1", "zscore", "reserved", job)
		check(c, "1", "eval", "redis.call('zrem', 'reserved', ARGV[1]) return redis.call('rpush', 'queue', ARGV[1])", "0", job)
	}
}
