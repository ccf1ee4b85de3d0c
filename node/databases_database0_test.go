package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// awaitProblem waits until the verdict on the node's view has a problem whose description contains want.
func (r *running) awaitProblem(t *testing.T, code verdict.Code, want string) {
	t.Helper()
	cluster.Await(t, time.Minute, string(code), func() error {
		view := client.View{Server: "http://" + r.Address()}
		body := strings.TrimPrefix(r.Ask(t, http.MethodGet, "/-/members", ""), "200 ")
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
	nodetest.AwaitStates(t, "3: alive alive alive", a, others[0], others[1])
	for _, n := range others { // a member that stops before it is synced cannot return without the third
		nodetest.Await(t, "a synced member", func() bool { return n.replication.Syncer.Synced() && n.status.Ready() == nil })
	}
	a.AwaitResponse(t, http.MethodPut, "/1/session?w=all", "2", "201")
	others[1].Stop(t)()
	others[0].Stop(t)()
	configs[0].AtomicDatabases = []string{"1-2", "3:redeliver"}
	b := run(t, configs[0])

	const cause = "the creation needs nodes that are down or unreachable, because they may use --keys any"
	b.awaitProblem(t, verdict.CodeDatabaseOrdinary, "Database 1 is listed in --atomic-db, but its keys are not converted yet")
	b.awaitProblem(t, verdict.CodeDatabasePending, "Databases 2, 3 do not exist yet and reject writes: "+cause)
	b.AwaitResponse(t, http.MethodPost, "/1/session?add=1", "", "200 3")
	c := b.DialZero(t)
	c.Want("select 1", "OK")
	c.Want("get session", "-TRYAGAIN ...")
	c.Reconnect()
	c.Want("select 2", "OK")
	for _, line := range []string{"set first 1", "brpop jobs 1"} {
		c.Want(line, "-TRYAGAIN ...")
		c.Reconnect()
	}
	b.AwaitResponse(t, http.MethodGet, "/2/first", "", "404")
	b.AwaitResponse(t, http.MethodPut, "/2/first", "1", "Database 2 is not ready yet")
	for path, want := range map[string]string{
		"/-/members":      `{"number":2,"state":"pending","unavailable":true,"waits_for":"` + cause,
		"/-/databases":    `{"databases":[{"number":2,"state":"pending"`,
		"/-/metrics":      `snakes_atomic_unavailable{db="2"} 1`,
		"/-/ui/databases": "<em>pending</em>",
	} {
		b.AwaitResponse(t, http.MethodGet, path, "", want)
	}

	run(t, configs[1])
	c.Retry("msetnx first 1 second 2", "1")
	a.AwaitResponse(t, http.MethodGet, "/-/databases", "", `{"number":3,"state":"ready","redeliver":true`)
	a.AwaitResponse(t, http.MethodGet, "/-/databases", "", `{"number":1,"state":"ready"`)
	c.Want("select 1", "OK")
	c.Retry("incr session", "4")
}

func TestListedDatabasesSurviveARestartWithoutAMember(t *testing.T) {
	t.Parallel()
	cfg := Config{AtomicDatabases: []string{"0-3"}}
	a, b := runTwo(t, cfg)
	cfg = Config{Name: "c", Data: t.TempDir(), Join: []string{a.Address()}, AtomicDatabases: cfg.AtomicDatabases}
	c := run(t, cfg)
	nodetest.AwaitStates(t, "3: alive alive alive", a, b, c)
	nodetest.Await(t, "all databases", func() bool {
		all, err := c.databases.Catalogue.List(t.Context())
		isPending := func(info admin.Info) bool { return info.State != head.Ready }
		return err == nil && len(all) == 4 && !slices.ContainsFunc(all, isPending)
	})
	b.Stop(t)()
	c.Stop(t)()
	c = run(t, cfg)
	nodetest.Await(t, "a ready node", func() bool { return c.status.Ready() == nil })
	c.DialZero(t).Retry("msetnx a 1 b 2", "1")
}
