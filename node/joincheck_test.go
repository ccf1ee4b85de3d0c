package node

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/cluster"
)

func TestANewMemberIsOutvotedOnlyWithoutDoubt(t *testing.T) {
	for members, want := range map[string]bool{
		"k:a | k:a":           true,
		"k:b | k:a | k:a":     true,
		"k:a new:x | k:a":     true, // the secret is being rotated
		"k:a":                 false,
		"k:a | k:b":           false,
		"k:a | k:a | k:own":   false, // the tokens are being rotated
		"k:a | k:a | ":        false, // an older release
		"k:a | k:a | other:x": false, // no common secret
	} {
		var settings []sharedSettings
		for digests := range strings.SplitSeq(members, "|") {
			settings = append(settings, sharedSettings{Digests: strings.Fields(digests)})
		}
		if got := isOutvoted([]string{"k:own"}, settings); got != want {
			t.Errorf("%q: got %t, want %t", members, got, want)
		}
	}
}

// runWithTokens starts a node with its own token file.
func runWithTokens(t *testing.T, cfg Config, tokens string) *sharedNode {
	cfg.TokenFile, cfg.SecretFile, cfg.Bind = savedFile(t, tokens), savedFile(t, oldSecret), loopback
	return &sharedNode{run(t, cfg), cfg.TokenFile}
}

// runThreeWithTokens returns a ready cluster, and the configuration with which further nodes join it.
func runThreeWithTokens(t *testing.T, tokens string) (nodes []*sharedNode, cfg Config) {
	for i := range 3 {
		nodes = append(nodes, runWithTokens(t, Config{Name: fmt.Sprint("n", i), Join: cfg.Join}, tokens))
		cfg.Join = []string{nodes[0].Address()}
	}
	for _, n := range nodes {
		awaitTrue(t, "three members", func() bool { return n.status.Ready() == nil && n.status.View().Alive == 3 })
	}
	return nodes, cfg
}

func TestANewMemberWaitsForTheCurrentTokenFileButAReplicaDoesNot(t *testing.T) {
	t.Parallel()
	_, cfg := runThreeWithTokens(t, sharedTokens)
	n := runWithTokens(t, cfg, evictingTokens)
	awaitTrue(t, "the exclusion", func() bool { return errors.Is(n.status.Ready(), errOtherTokens) })
	cfg.Replica = true
	replica := runWithTokens(t, cfg, evictingTokens)
	cluster.Must(t, os.WriteFile(n.tokenFile, []byte(sharedTokens), 0o600))
	awaitTrue(t, "ready nodes", func() bool { return n.status.Ready() == nil && replica.status.Ready() == nil })
	awaitTrue(t, "the replica as the only node with another file", func() bool { return n.countOtherTokenFiles() == 1 })
}

func TestANodeDoesNotEvictAgainstAMajority(t *testing.T) {
	t.Parallel()
	nodes, _ := runThreeWithTokens(t, evictingTokens)
	a := nodes[0]
	mayEvict := func() bool { return a.checkEviction(token.Scope{Prefix: "9/"}) == nil }
	for i, want := range []bool{true, false} {
		cluster.Must(t, os.WriteFile(nodes[i+1].tokenFile, []byte(sharedTokens), 0o600))
		awaitTrue(t, "the reload", func() bool { return a.countOtherTokenFiles() == i+1 && mayEvict() == want })
	}
	awaitTrue(t, "the obstacle", func() bool { return strings.Contains(a.evictor.Cache("9/").Obstacle(), "Most members") })
	if got := a.askAs(t, monitorToken, "GET", "/-/metrics", ""); !strings.Contains(got, "snakes_members_with_other_tokens 2") {
		t.Error("the metric does not count both members")
	}
	nodes[2].stop(t)()
	awaitTrue(t, "eviction while a member is down", mayEvict)
}

func TestANodeRelaysOnlyTheViewsOfKnownNodes(t *testing.T) {
	t.Parallel()
	nodes, _ := runThreeWithTokens(t, evictingTokens)
	var got string
	awaitTrue(t, "the relayed view", func() bool {
		got = nodes[0].askAs(t, shopToken, "GET", "/-/members?address="+nodes[1].Address(), "")
		return strings.Contains(got, `"self":"n1"`)
	})
	if strings.Contains(got, `"9/"`) {
		t.Errorf("the view reveals the scope of another token: %s", got)
	}
	stranger := runShared(t, sharedTokens)
	if got := nodes[0].askAs(t, shopToken, "GET", "/-/members?address="+stranger.Address(), ""); !strings.HasPrefix(got, "404") {
		t.Errorf("got %s for a node of another cluster", got)
	}
}

func TestOnlyAContradictedNodeWaitsForSlowMembers(t *testing.T) {
	t.Parallel()
	n := runWithTokens(t, Config{}, sharedTokens)
	same := n.encodeSettings()
	other := runWithTokens(t, Config{}, evictingTokens).encodeSettings()
	for name, row := range map[string]struct {
		survey membership.JoinSurvey
		want   string
	}{
		"confirmed":    {membership.JoinSurvey{Settings: []string{other, same}, Awaited: []string{"b"}}, "<nil>"},
		"contradicted": {membership.JoinSurvey{Settings: []string{other}, Awaited: []string{"b"}}, "a response from b"},
		"no majority":  {membership.JoinSurvey{Settings: []string{other}}, "<nil>"},
	} {
		if got := fmt.Sprint(n.checkJoin(row.survey)); !strings.Contains(got, row.want) {
			t.Errorf("%s: got %s, want %s", name, got, row.want)
		}
	}
}
