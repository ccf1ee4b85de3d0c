package node

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/cluster/joincheck"
	"github.com/protocol7/snakes/node/token"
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

func TestANewMemberWaitsForTheCurrentTokenFileButAReplicaDoesNot(t *testing.T) {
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

func TestANodeDoesNotEvictAgainstAMajority(t *testing.T) {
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

func TestOnlyAContradictedNodeWaitsForSlowMembers(t *testing.T) {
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

func TestANewInstanceWithAnotherPasswordNamesAProcedureThatWorks(t *testing.T) {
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

func TestANewInstanceJoinsWithThePasswordInATokenFile(t *testing.T) {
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
func TestANodeThatBypassesTheTokensOfTheMembersIsCounted(t *testing.T) {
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
