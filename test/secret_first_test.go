//go:build e2e

package test

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// authenticationGuide returns the section of the manual on adding authentication, after it has run the section's code
// block in dir.
func authenticationGuide(t *testing.T) (guide, dir string) {
	_, guide, _ = strings.Cut(readFile(t, "../node/docs/security.md"), "## Adding authentication to a running cluster")
	dir = t.TempDir()
	cmd := exec.Command("sh", "-ec", `snakes() { "$0" "$@"; }`+strings.Split(guide, "```")[1], cluster.Binary(t))
	cmd.Dir = dir
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return guide, dir
}

// wordsInGuide returns the words of the inline code that starts with start. Its files are in dir.
func wordsInGuide(t *testing.T, guide, dir, start string) []string {
	words := strings.Fields(strings.Trim(regexp.MustCompile("`"+start+"[^`]*`").FindString(guide), "`"))
	if len(words) == 0 {
		t.Fatalf("the guide lacks %q", start)
	}
	for i, word := range words {
		if strings.HasSuffix(word, ".txt") {
			words[i] = filepath.Join(dir, word)
		}
	}
	return words
}

func TestAddingAuthenticationToARunningCluster(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "redis-cli")
	c := cluster.Start(t, 3)
	must(t, c.Node(0).Retry("PUT", "/1/cart", "apples").Expect(201))
	id := idOf(t, c.Node(2))
	guide, dir := authenticationGuide(t)
	token := strings.TrimSpace(readFile(t, filepath.Join(dir, "shop.token")))
	checkClients := func(n *cluster.Node) error {
		output, err := n.Exec("redis-cli", "--no-auth-warning", "-u", "redis://default:"+token+"@"+n.Addr()+"/1", "get", "cart")
		if err == nil && output != "apples\n" {
			err = fmt.Errorf("redis-cli printed %q", output)
		}
		return errors.Join(err, n.Do("GET", "/1/cart", "", "Authorization: Bearer "+token).Expect(200, "apples"))
	}
	must(t, checkClients(c.Node(0))) // applications get their tokens first

	began := time.Now()
	for _, n := range c.Nodes() {
		n.Terminate()
	}
	for _, n := range c.Nodes() {
		n.AwaitExit(time.Minute)
	}
	for _, n := range c.Nodes() {
		n.Launch(append(wordsInGuide(t, guide, dir, "--secret-file"), "--bind", n.Host)...)
	}
	c.Await(time.Minute, "a write", func() error {
		return c.Node(0).Do("PUT", "/1/new", "", "Authorization: Bearer "+token).Expect(201)
	})
	t.Logf("the first write succeeded %v after SIGTERM", time.Since(began))

	for _, n := range c.Nodes() {
		awaitReady(t, n, time.Minute)
		must(t, checkClients(n))
		must(t, n.Get("1/cart").Expect(401))
	}
	status := wordsInGuide(t, guide, dir, "snakes status")[1:]
	if got := mustSnakes(t, c.Node(2), append(status, "-o", "json")...); !strings.Contains(got, id) {
		t.Errorf("got %s, want the member %s", got, id)
	}
}

func TestStatusNamesAFirstSecretOnBothSides(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*cluster.Node){"stop": (*cluster.Node).Stop, "kill": (*cluster.Node).Kill} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.Start(t, 3)
			guide, dir := authenticationGuide(t)
			first := c.Node(2)
			stop(first)
			first.Launch(append(wordsInGuide(t, guide, dir, "--secret-file"), "--bind", first.Host)...)
			for n, args := range map[*cluster.Node][]string{
				first:     {"status", "--token-file", filepath.Join(dir, "tokens.txt")},
				c.Node(0): {"status"},
			} {
				c.Await(time.Minute, "the secret in the status of "+n.Name, func() error {
					got, _, _ := execSnakes(t, n, args...)
					isMisleading := regexp.MustCompile(`hung|forget|Start it again|not a snakes node`).MatchString(got)
					if isMisleading || !strings.Contains(got, "do not share a cluster secret") {
						return fmt.Errorf("got %s", got)
					}
					return nil
				})
			}
		})
	}
}
