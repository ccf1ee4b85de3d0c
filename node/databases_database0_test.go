package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
)

// dialZero returns a connection to database 0.
func (r *running) dialZero(t testing.TB) databaseClient {
	t.Helper()
	return databaseClient{r.dialRedis(t)}
}

// retry repeats a command for as long as it fails with TRYAGAIN, and checks its reply.
func (c databaseClient) retry(line, want string) {
	c.t.Helper()
	got := c.untilServed(func() string {
		c.send(line)
		return c.next()
	})
	if !matchesReply(got, want) {
		c.t.Errorf("%s: got %.300s, want %s", line, got, want)
	}
}

// doRetrying is like do, but repeats the command for as long as it fails with TRYAGAIN.
func (c databaseClient) doRetrying(args ...string) string {
	c.t.Helper()
	return c.untilServed(func() string { return c.do(args...) })
}

// untilServed returns the first reply of request that is not TRYAGAIN. It retries on a new connection, because a node
// that is not ready closes the old one.
func (c databaseClient) untilServed(request func() string) (reply string) {
	c.t.Helper()
	cluster.Await(c.t, time.Minute, "a reply other than TRYAGAIN", func() error {
		if reply = request(); !strings.HasPrefix(reply, "-TRYAGAIN") {
			return nil
		}
		c.reconnect()
		return errors.New(reply)
	})
	return reply
}

func (c databaseClient) reconnect() {
	setup := c.setup
	conn, err := net.Dial("tcp", c.RemoteAddr().String())
	c.Close()
	*c.redisClient = *newRedisClient(c.t, conn, err)
	for _, line := range setup {
		c.want(line, "OK")
	}
}

// awaitResponse repeats a request until its status and body contain want.
func (r *running) awaitResponse(t *testing.T, method, path, body, want string) {
	t.Helper()
	cluster.Await(t, time.Minute, method+" "+path, func() error {
		if got := r.ask(t, method, path, body); !strings.Contains(got, want) {
			return fmt.Errorf("got %s, want %s", got, want)
		}
		return nil
	})
}

// awaitProblem waits until the verdict on the node's view has a problem whose description contains want.
func (r *running) awaitProblem(t *testing.T, code verdict.Code, want string) {
	t.Helper()
	cluster.Await(t, time.Minute, string(code), func() error {
		view := client.View{Server: "http://" + r.Address()}
		body := strings.TrimPrefix(r.ask(t, http.MethodGet, "/-/members", ""), "200 ")
		if err := json.Unmarshal([]byte(body), &view.Members); err != nil {
			return err
		}
		problems := verdict.Of([]client.View{view}, time.Now()).Problems
		matches := func(p verdict.Problem) bool { return p.Code == code && strings.Contains(p.What, want) }
		if !slices.ContainsFunc(problems, matches) {
			return fmt.Errorf("the problems are %+v", problems)
		}
		return nil
	})
}

func TestDatabaseZeroHasItsOwnKeys(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{AnyKeys: true})
	a.awaitResponse(t, http.MethodPut, "/shared", "old", "201")
	other := b.dialZero(t)
	other.want("select 1", "OK")
	other.retry("set profile one", "OK")

	c := a.dialZero(t)
	c.retry("msetnx shared new 1/profile zero", "1")
	c.retry("dbsize", "2")
	c.retry("keys *", "[1/profile shared]")
	c.wantExec("[1 [jobs x]]", "lpush jobs x", "brpop jobs 1")
	b.awaitResponse(t, http.MethodGet, "/0/shared", "", "200 new")
	other.retry("get profile", "one")
	c.retry("flushdb", "OK")
	c.retry("dbsize", "0")
	other.retry("get profile", "one")
	c.retry("set again 1", "OK")
	other.retry("flushall", "OK")
	other.retry("get profile", "nil")
	c.retry("get again", "nil")
	b.awaitResponse(t, http.MethodGet, "/shared", "", "200 old")

	a.awaitResponse(t, http.MethodDelete, "/-/databases/0", "", "204")
	c.retry("get shared", "nil")
}

func TestKeyspaceNotificationsOfDatabaseZero(t *testing.T) {
	t.Parallel()
	a := run(t, Config{AtomicDatabases: []string{"0"}})
	c := a.dialZero(t)
	c.retry("set first 1", "OK")
	a.awaitResponse(t, http.MethodGet, "/0/first", "", "200 1") // writes it back
	c.retry("config set notify-keyspace-events E$", "OK")
	subscriber := a.dialZero(t)
	subscriber.retry("subscribe __keyevent@0__:set", "[subscribe __keyevent@0__:set 1]")
	a.awaitResponse(t, http.MethodPut, "/http", "x", "201")
	c.retry("set redis 1", "OK")
	subscriber.wantNext("[message __keyevent@0__:set redis]")
}

func TestListedDatabasesWaitForAllMembersAndHideNoData(t *testing.T) {
	t.Parallel()
	cfg := Config{Name: "a", Data: t.TempDir(), AnyKeys: true}
	a := run(t, cfg)
	cfg.Join = []string{a.Address()}
	configs := []Config{cfg, cfg}
	var others []*running
	for i, name := range []string{"b", "c"} {
		configs[i].Name = name
		configs[i].Data = t.TempDir()
		others = append(others, run(t, configs[i]))
	}
	awaitStates(t, "3: alive alive alive", a, others[0], others[1])
	for _, n := range others { // a member that stops before it is synced cannot return without the third
		awaitTrue(t, "a synced member", func() bool { return n.replication.Syncer.Synced() && n.status.Ready() == nil })
	}
	a.awaitResponse(t, http.MethodPut, "/1/session?w=all", "2", "201")
	others[1].stop(t)()
	others[0].stop(t)()
	configs[0].AtomicDatabases = []string{"1-2", "3:redeliver"}
	b := run(t, configs[0])

	const cause = "the creation needs nodes that are down or unreachable, because they may use --keys any"
	b.awaitProblem(t, verdict.CodeDatabaseOrdinary, "Database 1 is listed in --atomic-db, but its keys are not converted yet")
	b.awaitProblem(t, verdict.CodeDatabasePending, "Databases 2, 3 do not exist yet and reject writes: "+cause)
	b.awaitResponse(t, http.MethodPost, "/1/session?add=1", "", "200 3")
	c := b.dialZero(t)
	c.want("select 1", "OK")
	c.want("get session", "-TRYAGAIN ...")
	c.reconnect()
	c.want("select 2", "OK")
	for _, line := range []string{"set first 1", "brpop jobs 1"} {
		c.want(line, "-TRYAGAIN ...")
		c.reconnect()
	}
	b.awaitResponse(t, http.MethodGet, "/2/first", "", "404")
	b.awaitResponse(t, http.MethodPut, "/2/first", "1", "Database 2 is not ready yet")
	for path, want := range map[string]string{
		"/-/members":      `{"number":2,"state":"pending","unavailable":true,"waits_for":"` + cause,
		"/-/databases":    `{"databases":[{"number":2,"state":"pending"`,
		"/-/metrics":      `snakes_atomic_unavailable{db="2"} 1`,
		"/-/ui/databases": "<em>pending</em>",
	} {
		b.awaitResponse(t, http.MethodGet, path, "", want)
	}

	run(t, configs[1])
	c.retry("msetnx first 1 second 2", "1")
	a.awaitResponse(t, http.MethodGet, "/-/databases", "", `{"number":3,"state":"ready","redeliver":true`)
	a.awaitResponse(t, http.MethodGet, "/-/databases", "", `{"number":1,"state":"ready"`)
	c.want("select 1", "OK")
	c.retry("incr session", "4")
}

func TestHTTPKeysDoNotBlockAListedDatabaseZero(t *testing.T) {
	t.Parallel()
	cfg := Config{Data: t.TempDir(), AtomicDatabases: []string{"0"}}
	a := run(t, cfg)
	a.awaitResponse(t, http.MethodPut, "/config", "http", "201")
	a.dialZero(t).retry("lpush jobs x", "1")

	// The drop makes sure that the key precedes a creation. The node has served no shared database in between.
	a.stop(t)()
	a = run(t, cfg)
	a.awaitResponse(t, http.MethodDelete, "/-/databases/0?force=1", "", "204")
	a.awaitResponse(t, http.MethodGet, "/-/databases", "", `{"number":0,"state":"ready","redeliver":false,"keys":0`)
}

func TestListedDatabasesSurviveARestartWithoutAMember(t *testing.T) {
	t.Parallel()
	cfg := Config{AtomicDatabases: []string{"0-3"}}
	a, b := runTwo(t, cfg)
	cfg = Config{Name: "c", Data: t.TempDir(), Join: []string{a.Address()}, AtomicDatabases: cfg.AtomicDatabases}
	c := run(t, cfg)
	awaitStates(t, "3: alive alive alive", a, b, c)
	awaitTrue(t, "all databases", func() bool {
		all, err := c.databases.Catalogue.List(t.Context())
		isPending := func(info admin.Info) bool { return info.State != head.Ready }
		return err == nil && len(all) == 4 && !slices.ContainsFunc(all, isPending)
	})
	b.stop(t)()
	c.stop(t)()
	c = run(t, cfg)
	awaitTrue(t, "a ready node", func() bool { return c.status.Ready() == nil })
	c.dialZero(t).retry("msetnx a 1 b 2", "1")
}

func TestScopesInDatabaseZero(t *testing.T) {
	t.Parallel()
	const zero, shop = "token-of-database-zero", "token-of-the-shop-prefix"
	dir := t.TempDir()
	cfg := Config{AtomicDatabases: []string{"0"}, SecretFile: dir + "/secret", TokenFile: dir + "/tokens"}
	cluster.Must(t, os.WriteFile(cfg.SecretFile, []byte("Kq3vZ8xN1mB7cT5yH2wL9pR4sD6fG0jA+eUoIiXbVnM=\n"), 0o600))
	cluster.Must(t, os.WriteFile(cfg.TokenFile, []byte("write "+zero+" db=0\nwrite "+shop+" prefix=shop/\n"), 0o600))
	cfg.Bind = "127.0.0.1"
	a := run(t, cfg)
	c := a.dialZero(t)
	c.want("auth "+zero, "OK")
	c.retry("msetnx a 1 1/b 2", "1")
	c.retry("keys *", "[1/b a]")
	c.want("select 1", "-NOPERM ...")
	c.want("select 0", "OK") // allows flushes again
	c.wantExec("[OK 0]", "flushall", "dbsize")
	c = a.dialZero(t)
	c.want("auth "+shop, "OK")
	c.want("set shop/a 1", "-NOPERM ...add db=0 to the token")
}
