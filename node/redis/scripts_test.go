package redis

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

func TestScriptIsBoundToTheFirstKeyThatItUses(t *testing.T) {
	newCluster().start(t, nil).dial().want(
		`eval "return redis.call('incrby', KEYS[1], KEYS[2])" 2 count 5`, "5",
		`eval "return redis.call('incrby', ARGV[1], 2)" 0 count`, "7",
		// The pipeline stays in order, although KEYS names another key.
		"incr count", "8",
		`eval "return redis.call('incr', ARGV[1])" 1 unused count`, "9",
		"incr count", "10",
		`eval_ro "return redis.call('get', KEYS[2])" 2 unused count`, `"10"`,
		`eval "redis.call('incr', KEYS[1]) redis.pcall('incr', KEYS[2])" 2 count other`, "-CROSSSLOT...",
		`eval "redis.call('incr', 'count') redis.call('incr', 'other')" 0`, "-CROSSSLOT...",
		"mget count other unused", `["10" nil nil]`,

		"watch count", "OK",
		"multi", "OK", `eval "return redis.call('incr', 'count')" 1 other`, "QUEUED", "exec", "[11]",
		"watch count", "OK",
		"multi", "OK", `eval "return redis.call('incr', 'other')" 1 count`, "QUEUED", "exec", "-CROSSSLOT...",
	)
}

func allowNonAtomic(c *Config) { c.NonAtomic = true }

// takeOps returns the operations since its last call.
func (c *cluster) takeOps() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	ops := strings.Join(c.ops, ", ")
	c.ops = nil
	return ops
}

func TestSeveralKeysNeedTheSetting(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	for _, line := range []string{
		`eval "redis.call('set', 'a', 1) redis.call('set', 'b', 1)" 2 a b`,
		`eval "return redis.call('scan', 0)" 0`,
		`eval "return redis.call('rename', 'a', 'b')" 0`,
		"copy a b", "sunionstore a b", "zunionstore a 1 b", "zrangestore a b 0 -1",
	} {
		client.send(line)
		got := client.reply()
		if !strings.HasPrefix(got, "-CROSSSLOT") || !strings.Contains(got, "--multi-key non-atomic") ||
			!strings.Contains(got, "without atomicity or rollback") {
			t.Errorf("%s: got %s, want CROSSSLOT with the setting and its cost", line, got)
		}
	}
	client.want("dbsize", "0", "zadd z 4 m", "1", "zunionstore z 1 z weights 0.5", "1", "zscore z m", `"2"`)
}

func TestScriptIsAtomicUntilItNeedsASecondKey(t *testing.T) {
	c := newCluster()
	client := c.start(t, allowNonAtomic).dial()
	for _, row := range [][3]string{
		{"redis.call('incr', 'a') return redis.call('incr', 'a')", "2", "update a"},
		{
			"local n = redis.call('incr', 'a') redis.call('set', 'b', n) return {n, redis.call('incr', 'a')}", "[3 4]",
			"update a, put b, update a",
		},
		{"redis.call('incr', 'a') redis.call('incr', 'b') error('stop')", "-ERR user_script:1: stop...", "update a, update b"},
		{"return redis.call('mget', 'a', 'b')", `["5" "4"]`, "get a quorum, get b quorum"},
	} {
		client.want(`eval "`+row[0]+`" 0`, row[1])
		if got := c.takeOps(); got != row[2] {
			t.Errorf("%s: got the operations %q, want %q", row[0], got, row[2])
		}
	}
}

// If the script started afresh, it would see the new value and update its only key without atomicity.
func TestResumedScriptKeepsWhatItHasRead(t *testing.T) {
	c := newCluster()
	client := c.start(t, allowNonAtomic).dial()
	client.want("set lock held", "OK")
	calls := 0
	c.setFails(func(string, string) error {
		calls++
		if calls == 2 {
			c.store(replication.Record{Key: "lock", Deleted: true})
		}
		return nil
	})
	client.want(`eval "if redis.call('get', 'lock') then return redis.call('incr', 'waiters') end `+
		`return redis.call('set', 'lock', 'mine')" 0`, "1")
}

func TestNonAtomicCommandsKeepTheirPlace(t *testing.T) {
	newCluster().start(t, allowNonAtomic).dial().want(
		"set a 1", "OK", "incr b", "1",
		`eval "redis.call('incr', 'a') return redis.call('incr', 'b')" 0`, "2",
		"incr b", "3", "copy b c", "1", "incr c", "4",
		`eval "redis.call('rename', 'c', 'd') return redis.call('scan', 0)" 0`, `["0" ["a" "b" "d"]]`,
		`eval_ro "redis.call('mget', 'a', 'b') return redis.call('del', 'a')" 0`, "-ERR Write commands are not allowed...",
		`eval "redis.call('dbsize') return redis.call('select', 1)" 0`, "-UNSUPPORTED...",
		"rpush l x", "1", "rpoplpush l m", "-CROSSSLOT...", `eval "return redis.call('rpoplpush', 'l', 'm')" 0`, `"x"`,

		"pexpire a 100000", "1", "copy a a db 2", "1", "copy a a db 0", "-ERR source and destination...",
		"select 2", "OK", "get a", `"2"`, "persist a", "1", "select 0", "OK",

		"multi", "OK", "copy a e", "QUEUED", `eval "return redis.call('mget', 'a', 'b')" 0`, "QUEUED",
		"exec", "[1 -CROSSSLOT Keys in request don't hash to the same slot: inside MULTI...",
		"watch a", "OK", "multi", "OK", "copy a f", "QUEUED", "exec", "[-CROSSSLOT...", "exists f", "0",
	)
}

func TestWritesAreNotBasedOnLocalReads(t *testing.T) {
	c := newCluster()
	client := c.start(t, allowNonAtomic).dial()
	client.want("readonly", "OK", "copy a b", "0", `eval "redis.call('mget', 'c', 'd')" 0`, "nil", "get e", "nil")
	if got, want := c.takeOps(), "get a quorum, get c quorum, get d quorum, get e 1"; got != want {
		t.Errorf("got the operations %q, want %q", got, want)
	}
}

func TestScriptStopsWhenTheClusterFails(t *testing.T) {
	const script = `eval "for _, key in ipairs(ARGV) do redis.pcall('incr', key) end return 'done'" 0 `
	for _, row := range []struct {
		keys, want, written string
		outcome             replication.Written
	}{
		{"bad a", "-TRYAGAIN...", "[]", replication.WrittenNo},
		{"a bad b", unserved + "the script's earlier writes remain...", `["a"]`, replication.WrittenNo},
		{"bad a", "-ERR...", "[]", replication.WrittenUnknown},
		{"a bad b", "-ERR...", `["a"]`, replication.WrittenUnknown},
	} {
		c := newCluster()
		c.setFails(func(_, key string) error {
			if key == "bad" {
				return &replication.QuorumError{Op: "write", Written: row.outcome}
			}
			return nil
		})
		client := c.start(t, allowNonAtomic).dial()
		client.want(script+row.keys, row.want)
		client.want("keys *", row.written)
	}
}

func TestScriptStopsWhenItsTokenIsRevoked(t *testing.T) {
	c := newCluster()
	var isRevoked atomic.Bool
	c.setFails(func(_, key string) error {
		isRevoked.Store(key == "b")
		return nil
	})
	client := c.start(t, func(config *Config) {
		config.LookupToken = func(string) token.Grant {
			if isRevoked.Load() {
				return token.Grant{}
			}
			return token.Grant{Role: token.Write, NonAtomic: true}
		}
	}).dial()
	client.want(`eval "for _, key in ipairs(ARGV) do redis.pcall('incr', key) end" 0 a b c`, "-NOPERM the script was stopped...")
	if got, want := c.takeOps(), "update a, update b"; got != want {
		t.Errorf("got the operations %q, want %q", got, want)
	}
}

// The replies of a script's calls are not sent, so together they may exceed the limit for replies.
func TestLongScriptHoldsNoReplyMemory(t *testing.T) {
	client := newCluster().start(t, allowNonAtomic).dial()
	client.want("setrange big 1000000 x", "1000001")
	copies := slices.Repeat([]string{"redis.call('copy', 'big', 'copy', 'replace')"}, 80)
	client.want(`eval "`+strings.Join(copies, " ")+` return 1" 0`, "1")
}
