package redis

import (
	"slices"
	"testing"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// wantDatabases fails unless exactly the given databases exist.
func (c *cluster) wantDatabases(want ...int) {
	c.t.Helper()
	if got := c.router.Databases.Store.Local(); !slices.Equal(got, want) {
		c.t.Errorf("got the databases %v, want %v", got, want)
	}
}

// putPlain stores keys as an HTTP client or an earlier release would.
func (c *cluster) putPlain(keys ...string) {
	c.t.Helper()
	for _, key := range keys {
		_, err := c.router.Write(c.t.Context(), replication.Write{Key: key, Value: []byte("plain")})
		c.must(err)
	}
}

// wantPlain fails unless the keys are still as putPlain has stored them.
func (c *cluster) wantPlain(keys ...string) {
	c.t.Helper()
	for _, key := range keys {
		if r, err := c.store.Get(key); string(r.Value) != "plain" || r.Version.IsWriteBack() {
			c.t.Errorf("%s: got %+v, %v; want a plain key", key, r, err)
		}
	}
}

func TestOnlyCommandsOnKeysCreateADatabase(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	client.want(
		"ping", "PONG", "info", "...", "hello 3", "[...", "select 3", "OK", "client tracking on", "OK",
		"config get atomic-database", `["atomic-database" "yes"]`, "config get *", "[...",
		`script load "return 1"`, `"...`, "publish c x", "0", "wait 0 0", "2",
		"multi", "OK", "exec", "[]", "multi", "OK", "set a 1", "QUEUED", "discard", "OK",
		"multi", "OK", "publish c x", "QUEUED", "echo x", "QUEUED", "exec", `[0 "x"]`,
	)
	c.wantDatabases()
	client.want("client tracking off", "OK", "get a", "nil")
	client.want("select 4", "OK", "scan 0", `["0" []]`)
	client.want("select 5", "OK", "watch a", "OK", "unwatch", "OK")
	client.want("select 6", "OK", "multi", "OK", "incr a", "QUEUED", "exec", "[1]")
	c.wantDatabases(3, 4, 5, 6)
}

func TestRedisClientsNeitherSeeNorDeletePlainKeys(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	plain := []string{"greeting", "2024/report"}
	c.putPlain(plain...)
	client.wantText("info keyspace", "!db")
	client.want("keys *", "[]", "dbsize", "0", "randomkey", "nil", "get greeting", "nil", "del greeting 2024/report", "0")
	client.want("set a 1", "OK", "select 5", "OK", "set a 1", "OK", "flushdb", "OK", "select 0", "OK", "dbsize", "1")
	client.want("flushall", "OK", "select 0", "OK", "dbsize", "0", "flushdb", "OK")
	c.wantPlain(plain...)
	c.wantDatabases(0, 5)
}

func TestOnlyAWriteTokenConvertsADatabase(t *testing.T) {
	c := newCluster()
	n := c.start(t, withApplicationTokens)
	c.putPlain("1/a")
	reader := n.dialAs("view")
	for _, mode := range []string{"readwrite", "readonly"} {
		reader.want(mode, "OK")
		for _, line := range []string{"get a", "keys *", "dbsize", "randomkey"} {
			reader.wantText(line, "-", "db create")
		}
	}
	writer := n.dialAs("shop")
	c.wantPlain("1/a")
	writer.awaitText("get a", "plain")
	reader.want("get a", `"plain"`)
}

func TestFlushAllEmptiesASelectedDatabaseThatHasPlainKeys(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	c.putPlain("5/a", "2024/report")
	client.want("set a 1", "OK", "select 5", "OK")
	client.awaitText("flushall", "OK")
	client.want("get a", "nil", "dbsize", "0", "select 0", "OK", "dbsize", "0")
	c.wantPlain("2024/report")
	client.want("select 2024", "OK")
	client.awaitText("get report", "plain")
}

func TestAFlushStaysWithinTheScopeOfItsToken(t *testing.T) {
	c := newCluster()
	n := c.start(t, func(config *Config) {
		config.LookupToken = func(scope string) token.Grant { return token.Grant{Role: token.Write, Prefix: scope} }
	})
	all, scoped := n.dial(), n.dial()
	all.want("set a 1", "OK", "select 1", "OK", "mset app:a 1 other 1", "OK")
	c.putPlain("1x")
	scoped.want("auth 1", "OK", "flushall", "-NOPERM...", "flushdb", "-NOPERM...", "keys *", "-NOPERM...")
	scoped.wantText("info keyspace", "!db")
	scoped.want("auth 1/app:", "OK", "flushall", "OK")
	all.want("keys *", `["other"]`)
	scoped.want("auth 1/", "OK", "flushall", "OK")
	all.want("keys *", "[]", "select 0", "OK", "keys *", `["a"]`)
	c.wantPlain("1x")
}
