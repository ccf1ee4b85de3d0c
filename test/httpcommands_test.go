//go:build e2e

package test

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

const applicationToken = "token-of-an-http-application"

// startWithApplicationToken starts three nodes that require applicationToken.
func startWithApplicationToken(t *testing.T) *cluster.Cluster {
	secret := filepath.Join(t.TempDir(), "secret")
	tokens := filepath.Join(t.TempDir(), "tokens")
	must(t, os.WriteFile(secret, []byte("a-secret-of-some-length-or-other\n"), 0o600))
	must(t, os.WriteFile(tokens, []byte("write "+applicationToken+"\n"), 0o600))
	args := []string{"--bind", "127.0.0.1", "--secret-file", secret, "--token-file", tokens}
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: args})
	var join []string
	for _, n := range c.Nodes() {
		n.Start(join...)
		join = []string{"--join", c.Node(0).Addr()}
		awaitReady(t, n, time.Minute)
		c.Await(time.Minute, "a transaction succeeds", func() error {
			const authorization = "Authorization: Bearer " + applicationToken
			return n.Do(http.MethodPost, "/-/redis/0/multi-exec", `[["SET","ready",1]]`, authorization).Expect(http.StatusOK)
		})
	}
	return c
}

func TestUpstashLibrariesWorkThroughThreeNodes(t *testing.T) {
	cluster.NeedPrograms(t, "npm", "node")
	t.Parallel()
	dir := t.TempDir()
	install := exec.Command("npm", "install", "--prefix", dir, "--prefer-offline", "--no-audit", "--no-fund",
		"--ignore-scripts", "@upstash/redis@1.41.1", "@upstash/ratelimit@2.2.4", "@vercel/kv@3.0.0")
	if output, err := install.CombinedOutput(); err != nil {
		cluster.SkipMissing(t, "npm install: %v: %s", err, output)
	}
	args := []string{filepath.Join(dir, "upstash.mjs"), applicationToken}
	must(t, os.WriteFile(args[0], []byte(readFile(t, "testdata/upstash.mjs")), 0o600))
	for _, n := range startWithApplicationToken(t).Nodes() {
		args = append(args, "http://"+n.Addr()+"/-/redis/0")
	}
	if output, err := exec.Command("node", args...).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, output)
	}
}

func TestHTTPWaitsEndWhenTheirNodeIsIsolated(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
	c.Start()
	n := c.Node(0)
	c.Await(time.Minute, "the database", func() error { return n.Put("0/ready", "1").Expect(http.StatusCreated) })
	client := n.NewClient()
	client.Timeout = 2 * time.Minute
	defer client.CloseIdleConnections()
	check := func(r *http.Response, err error) {
		if err != nil || r.Body.Close() != nil || r.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("got %v, %v, want 503", r, err)
		}
	}
	const pop = `["BLMOVE","jobs","active","RIGHT","LEFT",0]`
	var waits sync.WaitGroup
	defer waits.Wait()
	waits.Go(func() { check(client.Get("http://" + n.Addr() + "/config?wait=1h")) })
	waits.Go(func() { check(client.Post("http://"+n.Addr()+"/-/redis/0", "", strings.NewReader(pop))) })
	must(t, n.Retry(http.MethodGet, "/config?wait=1s", "").Expect(http.StatusNotFound))
	c.Cut([]int{0}, []int{1, 2})
	waits.Wait()
	c.Heal()
	c.Await(time.Minute, "a push", func() error {
		return c.Node(1).Do(http.MethodPost, "/-/redis/0", `["LPUSH","jobs","a"]`).Expect(http.StatusOK)
	})
	c.Await(time.Minute, "the node recovers", func() error {
		return n.Do(http.MethodPost, "/-/redis/0", `["LINDEX","jobs",0]`).Expect(http.StatusOK, `{"result":"a"}`+"\n")
	})
}
