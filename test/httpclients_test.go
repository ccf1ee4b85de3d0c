//go:build e2e

package test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

const (
	readWithUrllib = `import sys, urllib.request as r
passwords = r.HTTPPasswordMgrWithDefaultRealm()
passwords.add_password(None, sys.argv[1], "any", sys.argv[2])
print(r.build_opener(r.ProxyHandler({}), r.HTTPBasicAuthHandler(passwords)).open(sys.argv[1]).read().decode())`
	readWithFetch = `const headers = {authorization: "Basic " + btoa("any:" + process.argv[2])};
fetch(process.argv[1], {headers}).then(r => r.text()).then(console.log)`
)

func TestCommonClientsCanSendATokenAsThePassword(t *testing.T) {
	cluster.NeedPrograms(t, "curl", "wget", "python3", "node")
	t.Parallel()
	n := cluster.New(t, cluster.Options{Nodes: 1}).Node(0)
	tokens := filepath.Join(t.TempDir(), "tokens")
	secret := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(tokens, []byte("write "+applicationToken+"\n"), 0o600))
	must(t, os.WriteFile(secret, []byte("a-secret-of-some-length-or-other\n"), 0o600))
	n.Start("--bind", "127.0.0.1", "--secret-file", secret, "--token-file", tokens)
	must(t, n.Retry(http.MethodPut, "/greeting", "hello", "Authorization: Bearer "+applicationToken).Expect(http.StatusCreated))
	key := "http://" + n.Addr() + "/greeting"
	for _, command := range [][]string{
		{"curl", "-s", "--noproxy", "*", "--anyauth", "-u", "any:" + applicationToken, key},
		{"wget", "-qO-", "--no-proxy", "--user=any", "--password=" + applicationToken, key},
		{"python3", "-c", readWithUrllib, key, applicationToken},
		{"node", "-e", readWithFetch, key, applicationToken},
	} {
		if got, err := exec.Command(command[0], command[1:]...).Output(); strings.TrimSpace(string(got)) != "hello" {
			t.Errorf("%s: got %q, %v, want hello", command[0], got, err)
		}
	}
}

// The versions of curl differ in what --etag-save does after a 404.
func TestTheGuidesLoopFollowsAKeyWithoutSpinning(t *testing.T) {
	t.Parallel()
	loop := regexp.MustCompile("(?s)```sh\n([^`]*--etag-compare[^`]*)```").FindStringSubmatch(readFile(t, "../node/docs/watching.md"))
	if loop == nil {
		t.Fatal("the guide has no loop")
	}
	for _, curl := range []string{"curl", "curl-current"} {
		for _, key := range []string{"motd", "0/motd"} {
			t.Run(curl+" "+key, func(t *testing.T) {
				cluster.NeedPrograms(t, curl)
				t.Parallel()
				followKey(t, strings.ReplaceAll(loop[1], "curl ", curl+" --noproxy '*' "), key)
			})
		}
	}
}

// followKey runs the loop behind a proxy that holds each request until the test has prepared the next step.
func followKey(t *testing.T, loop, key string) {
	c := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--tombstone-age", "3s"}})
	c.Start()
	n := c.Node(0)
	arrived := make(chan chan struct{})
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.Addr()})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		release := make(chan struct{})
		select {
		case arrived <- release:
		case <-t.Context().Done():
		}
		select {
		case <-release:
			forward.ServeHTTP(w, r)
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(proxy.Close)
	const wait = 500 * time.Millisecond
	loop = strings.Replace(loop, "http://localhost:9000/motd?wait=60s", fmt.Sprint(proxy.URL, "/", key, "?wait=", wait), 1)
	shell := exec.CommandContext(t.Context(), "sh", "-c", loop)
	shell.Dir = t.TempDir()
	must(t, shell.Start())
	t.Cleanup(func() { _ = shell.Wait() }) // the exit status only reports the kill

	next := func() chan struct{} {
		select {
		case release := <-arrived:
			return release
		case <-time.After(time.Minute):
			t.Fatal("the loop has sent no request")
			return nil
		}
	}
	pending := next()
	// step checks the copy of the key after one request, and that the request after it waits.
	step := func(what, want string) {
		t.Helper()
		for _, mustWait := range []bool{false, true} {
			began := time.Now()
			close(pending)
			pending = next()
			got, _ := os.ReadFile(filepath.Join(shell.Dir, "motd")) // empty if the file is missing
			if took := time.Since(began); string(got) != want || mustWait && took < wait {
				t.Fatalf("%s: got %q after %v, want %q and waits of %v", what, got, took, want, wait)
			}
		}
	}
	put := func(value string) {
		c.Await(time.Minute, "a write", func() error { return n.Put(key, value).Expect(http.StatusCreated) })
		step("after a write", value)
	}
	awaitPurge := func() {
		c.Await(2*time.Minute, "the purge", func() error {
			if response := n.Get(key); response.Header.Get("ETag") != "" {
				return fmt.Errorf("got %v", response)
			}
			return nil
		})
	}
	put("one")
	put("two")
	must(t, n.Delete(key).Expect(http.StatusNoContent))
	step("after a delete", "")
	awaitPurge()
	step("after the purge", "")
	put("three")
	must(t, n.Delete(key).Expect(http.StatusNoContent))
	awaitPurge()
	step("after a delete that was purged before the next request", "")
	put("four")
}
