package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/joincheck"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// runWithTokens starts a node with its own token file.
func runWithTokens(t *testing.T, cfg Config, tokens string) *sharedNode {
	cfg.TokenFile, cfg.SecretFile, cfg.Bind = nodetest.SavedFile(t, tokens), nodetest.SavedFile(t, nodetest.OldSecret), loopback
	return &sharedNode{run(t, cfg), cfg.TokenFile}
}

// runThreeWithTokens returns a ready cluster, and the configuration with which further nodes join it.
func runThreeWithTokens(t *testing.T, tokens string) (nodes []*sharedNode, cfg Config) {
	for i := range 3 {
		nodes = append(nodes, runWithTokens(t, Config{Name: fmt.Sprint("n", i), Join: cfg.Join}, tokens))
		cfg.Join = []string{nodes[0].Address()}
	}
	for _, n := range nodes {
		nodetest.Await(t, "three members", func() bool { return n.status.Ready() == nil && n.status.View().Alive == 3 })
	}
	return nodes, cfg
}

func TestNewMemberWaitsForTheCurrentTokenFileButAReplicaDoesNot(t *testing.T) {
	t.Parallel()
	_, cfg := runThreeWithTokens(t, nodetest.SharedTokens)
	n := runWithTokens(t, cfg, nodetest.EvictingTokens)
	nodetest.Await(t, "the exclusion", func() bool { return errors.Is(n.status.Ready(), joincheck.ErrOtherTokens) })
	cfg.Replica = true
	replica := runWithTokens(t, cfg, nodetest.EvictingTokens)
	cluster.Must(t, os.WriteFile(n.tokenFile, []byte(nodetest.SharedTokens), 0o600))
	nodetest.Await(t, "ready nodes", func() bool { return n.status.Ready() == nil && replica.status.Ready() == nil })
	nodetest.Await(t, "the replica as the only node with another file", func() bool { return n.settings.CountOtherTokenFiles() == 1 })
}

func TestNodeDoesNotEvictAgainstAMajority(t *testing.T) {
	t.Parallel()
	nodes, _ := runThreeWithTokens(t, nodetest.EvictingTokens)
	a := nodes[0]
	mayEvict := func() bool { return a.settings.CheckEviction(token.Scope{Prefix: "9/"}) == nil }
	for i, want := range []bool{true, false} {
		cluster.Must(t, os.WriteFile(nodes[i+1].tokenFile, []byte(nodetest.SharedTokens), 0o600))
		nodetest.Await(t, "the reload", func() bool { return a.settings.CountOtherTokenFiles() == i+1 && mayEvict() == want })
	}
	nodetest.Await(t, "the obstacle", func() bool { return strings.Contains(a.evictor.Cache("9/").Obstacle(), "Most members") })
	if got := a.AskAs(t, nodetest.MonitorToken, "GET", "/-/metrics", ""); !strings.Contains(got, "snakes_members_with_other_tokens 2") {
		t.Error("the metric does not count both members")
	}
	nodes[2].Stop(t)()
	nodetest.Await(t, "eviction while a member is down", mayEvict)
}

func TestTokenCheckWaitsForSlowMembersOnlyAfterAMismatch(t *testing.T) {
	t.Parallel()
	n := runWithTokens(t, Config{}, nodetest.SharedTokens)
	same := n.settings.Encode()
	other := runWithTokens(t, Config{}, nodetest.EvictingTokens).settings.Encode()
	for name, row := range map[string]struct {
		survey membership.JoinSurvey
		want   string
	}{
		"confirmed":    {membership.JoinSurvey{Settings: []string{other, same}, Awaited: []string{"b"}}, "<nil>"},
		"contradicted": {membership.JoinSurvey{Settings: []string{other}, Awaited: []string{"b"}}, "a response from b"},
		"no majority":  {membership.JoinSurvey{Settings: []string{other}}, "<nil>"},
	} {
		if got := fmt.Sprint(n.newTokenCheck().Check(row.survey)); !strings.Contains(got, row.want) {
			t.Errorf("%s: got %s, want %s", name, got, row.want)
		}
	}
}

const (
	oldPassword = "the-old-example-password"
	newPassword = "the-new-example-password"
)

// startThreeWithPassword returns embedded members with oldPassword, and their configurations.
func startThreeWithPassword(t *testing.T) (servers []*Server, configs []Config) {
	cfg := Config{Password: oldPassword, SecretFile: nodetest.SavedFile(t, nodetest.OldSecret), Bind: loopback}
	for range 3 {
		cfg.Data = t.TempDir()
		servers = append(servers, startReady(t, cfg))
		configs = append(configs, cfg)
		cfg.Join = []string{servers[0].Address()}
	}
	for _, s := range servers {
		nodetest.Await(t, "three members", func() bool { return s.node.Load().status.View().Alive == 3 })
	}
	return servers, configs
}

func TestNewInstanceWithAnotherPasswordNamesAProcedureThatWorks(t *testing.T) {
	t.Parallel()
	servers, configs := startThreeWithPassword(t)
	added := configs[1]
	added.Data = t.TempDir()
	added.Password = newPassword
	waiting := startServer(t, added)
	const advice = "match those of no member; start it with the members' password in Config.Password"
	nodetest.Await(t, "the advice", func() bool { return strings.Contains(fmt.Sprint(waiting.checkReady(t.Context())), advice) })
	cluster.Must(t, waiting.Close())

	added.Password = oldPassword
	servers = append(servers, startReady(t, added))
	for i, cfg := range append(configs, added) {
		cluster.Must(t, servers[i].Close())
		cfg.Password = newPassword
		cfg.Join = []string{servers[(i+1)%len(servers)].Address()}
		servers[i] = startReady(t, cfg)
	}
	for _, s := range servers {
		nodetest.Await(t, "four members with one password", func() bool {
			n := s.node.Load()
			return n.status.View().Alive == 4 && n.settings.CountOtherTokenFiles() == 0
		})
	}
}

func TestNewInstanceJoinsWithThePasswordInATokenFile(t *testing.T) {
	t.Parallel()
	_, configs := startThreeWithPassword(t)
	cfg := configs[1]
	cfg.Data = t.TempDir()
	cfg.Password = ""
	cfg.TokenFile = nodetest.SavedFile(t, "admin "+oldPassword+"\n")
	if got := startReady(t, cfg).node.Load().settings.CountOtherTokenFiles(); got != 0 {
		t.Errorf("got %d nodes with other tokens, want none", got)
	}
}

// A node of the previous release can still be open to clients without the confirmation.
func TestNodeThatBypassesTheTokensOfTheMembersIsCounted(t *testing.T) {
	t.Parallel()
	a := runWithTokens(t, Config{}, nodetest.SharedTokens)
	open := newNode(Config{Data: t.TempDir(), SecretFile: a.cfg.SecretFile, Bind: loopback, Join: []string{a.Address()}})
	open.settings.Own.OpenToClients = true
	cluster.Must(t, open.open(t.Context()))
	started(t, open)
	nodetest.Await(t, "the metric", func() bool {
		return strings.Contains(a.AskAs(t, nodetest.MonitorToken, "GET", "/-/metrics", ""), "snakes_nodes_open_to_clients 1")
	})
}

// runWithDatabase runs a single node. With isCreated, it creates database 1 without the flag.
func runWithDatabase(t *testing.T, name string, isCreated bool) *running {
	n := run(t, Config{Name: name, AnyKeys: true})
	nodetest.Await(t, "a ready node", func() bool { return n.status.Ready() == nil })
	if isCreated {
		_, err := n.databases.Catalogue.Create(t.Context(), 1, head.Settings{})
		cluster.Must(t, err)
	}
	return n
}

func TestSingleNodeMergesOnlyIfItKeepsAllLiveKeys(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		isCreatedHere, isCreatedThere bool
		flag                          []string
		command, reply                string // after a key has been set
		wantMerge                     bool
	}{
		"created here":          {isCreatedHere: true},
		"created there":         {isCreatedThere: true},
		"created after joining": {flag: []string{"0-3"}},
		"plain":                 {wantMerge: true},
		"deleted":               {isCreatedHere: true, command: "del k", reply: ":1", wantMerge: true},
		"flushed":               {isCreatedHere: true, command: "flushdb", reply: "+OK", wantMerge: true},
		"expired":               {isCreatedHere: true, command: "pexpire k 900", reply: ":1", wantMerge: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			other := runWithDatabase(t, "other", row.isCreatedThere)
			n := runWithDatabase(t, "single", row.isCreatedHere)
			n.Ask(t, "PUT", "/plain", "v")
			n.Call(t, "PUT /1/k v").Want("201")
			if row.command != "" {
				n.DialRedis(t).Want("select 1", "+OK", row.command, row.reply)
			}
			n.Stop(t)()
			stop := serve(t, Config{Name: "single", Data: n.cfg.Data, Port: n.endpoint.port, Join: []string{other.Address()}, AtomicDatabases: row.flag})
			if row.wantMerge {
				await(t, "the merged key", func() bool { return other.Ask(t, "GET", "/plain", "") == "200 v" })
				return
			}
			await(t, "the reason", func() bool {
				return strings.Contains(nodetest.Ask(t, n.Address(), "GET", "/-/ready", ""), "keys in 1 database (1)")
			})
			for _, path := range []string{"/plain", "/plain?w=1", "/1/k"} {
				if got := n.Ask(t, "PUT", path, "late"); !strings.HasPrefix(got, "503") {
					t.Errorf("PUT %s: got %s, want 503", path, got)
				}
			}
			cluster.Must(t, stop())
			// The flag may have started a conversion, which the node finishes after a restart without --join.
			run(t, Config{Data: n.cfg.Data}).AwaitResponse(t, "GET", "/1/k", "", "200 v")
		})
	}
}

// The second node has only the head, as after a crash before the write-back.
func TestKeyThatIsOnlyInTheHeadPreventsAMerge(t *testing.T) {
	t.Parallel()
	source := runWithDatabase(t, "source", true)
	source.Ask(t, "PUT", "/1/k", "v")
	head, err := source.store.Get(head.Key(1))
	cluster.Must(t, err)
	n, err := Open(Config{Data: t.TempDir()})
	cluster.Must(t, err)
	defer started(t, n)
	cluster.Must(t, n.replication.Replica.Merge([]replication.Record{head})[0].Err)
	if err := n.checkMerge(t.Context(), "", ""); !strings.Contains(fmt.Sprint(err), "would drop") {
		t.Errorf("got %v, want that the merge is rejected", err)
	}
}

func TestWriteAfterTheCheckCancelsTheMerge(t *testing.T) {
	t.Parallel()
	n := runWithDatabase(t, "single", true)
	cluster.Must(t, n.checkMerge(t.Context(), "", ""))
	n.Ask(t, "PUT", "/1/k", "v")
	n.restart.isServed = true
	n.restart.rollbacks <- membership.ErrOtherHistory // stops the node with this cause
	err := <-n.Done
	n.Done <- nil
	if archives, _ := filepath.Glob(filepath.Join(n.cfg.Data, "aside", "*")); !errors.Is(err, joincheck.ErrMergeCancelled) || archives != nil {
		t.Errorf("got %v and the archives %v, want a cancelled merge", err, archives)
	}
}

func TestMergeDoesNotHideDatabaseZeroFromRedisClients(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		isUpgraded, isCreatedThere, wantMerge bool
	}{
		"shared, and database 0 exists": {true, true, false},
		"shared, and no database 0":     {true, false, true},
		"written by HTTP":               {false, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			other := runWithDatabase(t, "other", false)
			if row.isCreatedThere {
				_, err := other.databases.Catalogue.Create(t.Context(), 0, head.Settings{})
				cluster.Must(t, err)
			}
			n := runWithDatabase(t, "single", false)
			n.Ask(t, "PUT", "/k", "v")
			n.Stop(t)()
			if row.isUpgraded {
				forgetPristine(t, n)
			}
			serve(t, Config{Name: "single", Data: n.cfg.Data, Port: n.endpoint.port, Join: []string{other.Address()}})
			await(t, "the outcome", func() bool {
				if row.wantMerge {
					return other.Ask(t, "GET", "/k", "") == "200 v"
				}
				return strings.Contains(nodetest.Ask(t, n.Address(), "GET", "/-/ready", ""), "keys in 1 database (0)")
			})
			if row.isUpgraded && row.wantMerge {
				other.DialZero(t).Retry("get k", refusedZero)
			}
		})
	}
}

func TestOnlyAClientWriteMarksANodeAsUsed(t *testing.T) {
	t.Parallel()
	for name, commands := range map[string][]string{
		"deleted key":   {"select 1", "set key v", "del key"},
		"drained queue": {"rpush queue v", "lpop queue"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := run(t, Config{})
			a.createDatabase(t, head.Settings{Redeliver: true})
			c := a.DialDatabase(t)
			c.Want("get key", "nil")
			if !a.usage.HasOnlyOwnWrites() {
				t.Fatal("the creation of a database or a read counts as a client's write")
			}
			for _, command := range commands {
				c.Ask(command)
			}
			if a.usage.HasOnlyOwnWrites() {
				t.Fatal("the writes of the client do not count")
			}
			a.usage.AwaitFirstUse(t.Context())
			if _, err := a.store.LoadState("unused"); err == nil {
				t.Error("the node would count as unused again once its tombstones are purged")
			}
		})
	}
}

// Node a pulls so slowly that b is restarted before a has the records that only b had.
func TestNodeWithDataIsReadyWhenTheOthersHaveIt(t *testing.T) {
	t.Parallel()
	b := run(t, Config{Name: "b"})
	value := strings.Repeat("x", 600<<10) // one of them is more than half a page of a pull
	for i := range 4 {
		if got := b.Ask(t, "PUT", fmt.Sprint("/only", i), value); got != "201" {
			t.Fatal(got)
		}
	}
	b.Stop(t)()
	a := run(t, Config{Name: "a", SyncLimit: 1})
	cfg := Config{Name: "b", Data: b.cfg.Data, Port: b.endpoint.port, Join: []string{a.Address()}}
	ready := func() string { return nodetest.Ask(t, b.Address(), "GET", "/-/ready", "") }
	isSettled := func() bool {
		found, err := filepath.Glob(filepath.Join(cfg.Data, "aside", "*-joined", "settled"))
		return err == nil && len(found) > 0
	}
	waits := regexp.MustCompile(`^503 (?s:.*)\[-\] synced: this node is still replicating .*: [1-4] records? (is|are) still on too few members`)

	end := serve(t, cfg)
	await(t, "b to count what a lacks", func() bool { return waits.MatchString(ready()) })
	c, err := client.New(client.Config{Servers: []string{a.Address()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	counts := regexp.MustCompile(`: [1-4] records? (is|are) still on too few members, and reads through other members may return 404`)
	await(t, "snakes status at a to have the count", func() bool {
		views, err := c.Survey(t.Context())
		return err == nil && slices.ContainsFunc(verdict.Of(views, time.Now()).Problems, func(p verdict.Problem) bool { return counts.MatchString(p.What) })
	})
	if err := end(); err != nil || isSettled() {
		t.Fatalf("b ended with %v, and its archive is settled: %t, want that a restart goes on", err, isSettled())
	}
	serve(t, cfg)
	await(t, "b to count again what a lacks", func() bool { return waits.MatchString(ready()) })

	a.Stop(t)()
	a = run(t, Config{Name: "a", Data: a.cfg.Data, Port: a.endpoint.port})
	await(t, "b to be ready", func() bool { return strings.HasPrefix(ready(), "200") })
	for i := range 4 {
		if r, err := a.store.Get(fmt.Sprint("only", i)); err != nil || string(r.Value) != value {
			t.Errorf("a has %d bytes of only%d, %v, though b is ready", len(r.Value), i, err)
		}
	}
	if !isSettled() {
		t.Error("b is ready, and its archive is not settled")
	}
}

func TestArchiveKeeperSeesASuspectDatabase(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	nodetest.Await(t, "a cluster without suspects", func() bool {
		hasSuspects, err := n.archives.HasSuspects(t.Context())
		return err == nil && !hasSuspects
	})
	if err := n.databases.Recovery.MarkSuspect(t.Context(), 9); err != nil {
		t.Fatal(err)
	}
	if hasSuspects, err := n.archives.HasSuspects(t.Context()); !hasSuspects {
		t.Errorf("got no suspects, and the error %v", err)
	}
}
