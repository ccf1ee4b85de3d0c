//go:build system

package upgrade

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/cluster"
)

func TestStoredTokensNeedUpgradedNodesAndSurviveADowngrade(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Protected: true, Args: []string{"--keys", "any"}})
	previous := build(t, "1.8.0")
	old := c.Node(2)
	old.Binary = previous
	c.Start()
	restartWith := func(binary string) {
		old.Stop()
		old.Binary = binary
		old.Start()
		c.AwaitMembers(patience)
	}
	await := func(n *cluster.Node, pattern string, args ...string) (match string) {
		t.Helper()
		c.Await(patience, pattern, func() error {
			output, _ := n.Exec(cluster.Binary(t), args...)
			if match = regexp.MustCompile(pattern).FindString(output); match == "" {
				return errors.New(output)
			}
			return nil
		})
		return match
	}
	await(c.Node(0), "Upgrade n2 first", "token", "create", "shop")
	await(old, "upgrade all nodes to 1.9.0", "token", "create", "shop")

	restartWith("")
	shop := "Authorization: Bearer " + await(c.Node(0), `snk_\S+`, "token", "create", "shop")
	leaked := "Authorization: Bearer " + await(c.Node(0), `snk_\S+`, "token", "create", "leaked")

	restartWith(previous)
	await(c.Node(0), `(?s)DEGRADED.*before release 1.9.0: n2`, "status")
	await(c.Node(0), "warning: n2 did not confirm", "token", "revoke", "leaked")
	cluster.Must(t, old.Do("GET", "/k", "", shop).Expect(401))
	key := regexp.MustCompile(`-/config/tokens/[0-9a-f]{32}`).FindString(old.Retry("GET", "/-/backup", "").Body)
	if key == "" {
		t.Fatal("the backup of the old node lacks the record")
	}
	for _, method := range []string{"GET", "PUT", "DELETE"} {
		for _, target := range []string{
			"/" + key, "/-/value?key=" + key, "/-/value?name=" + url.QueryEscape(key), "/-/inspect/" + key,
			"/-/keys?values=1", "/-/keys?values=1&prefix=-/", "/-/keys?prefix=-", "/-/keys?all=1", "/-/watch?key=" + key,
		} {
			if got := old.Do(method, target, ""); got.Err != nil || strings.Contains(got.Body, "sha256") {
				t.Errorf("the old node reveals the record: %s", got)
			}
		}
	}

	restartWith("")
	cluster.Must(t, old.Retry("PUT", "/k", "v", shop).Expect(201))
	cluster.Must(t, old.Retry("PUT", "/k", "v", leaked).Expect(401))
}

func TestTokensAreRotatedAndUpdatedInAMixedCluster(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Protected: true})
	old := c.Node(2)
	old.Binary = build(t, "1.9.0")
	c.Start()
	cluster.Must(t, old.Retry("POST", "/-/tokens?name=shop&max-size=8KiB", "").Expect(201))
	output, err := old.Exec(cluster.Binary(t), "token", "rotate", "shop")
	cluster.Must(t, err)
	shop := "Authorization: Bearer " + regexp.MustCompile(`snk_\S+`).FindString(output)
	large := strings.Repeat("v", 20_000)
	cluster.Must(t, old.Retry("PUT", "/k", large, shop).Expect(507))

	update := []string{"token", "update", "shop", "--max-size", "1MiB"}
	if output, err := old.Exec(cluster.Binary(t), update...); err == nil || !strings.Contains(output, "upgrade it to 1.10.0") {
		t.Errorf("the update through the old node: got %q, %v", output, err)
	}
	_, err = c.Node(0).Exec(cluster.Binary(t), update...)
	cluster.Must(t, err)
	cluster.Must(t, old.Retry("PUT", "/k", large, shop).Expect(201))
}
