//go:build e2e

package test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
)

const haproxyFile = "../deploy/haproxy/haproxy.cfg"

// startHAProxy starts HAProxy with the shipped configuration in front of three nodes, and returns its
// address. caFile is empty unless the nodes use TLS.
func startHAProxy(t *testing.T, c *cluster.Cluster, caFile string) string {
	t.Helper()
	address, text := configureHAProxy(t, caFile, c.Node(0).Addr(), c.Node(1).Addr(), c.Node(2).Addr())
	runHAProxy(t, address, text)
	return address
}

// configureHAProxy returns an address and the configuration for it. Fewer than three upstreams are repeated.
func configureHAProxy(t *testing.T, caFile string, upstreams ...string) (address, text string) {
	t.Helper()
	address, text = cluster.FreeAddress(t), readFile(t, haproxyFile)
	changes := map[string]string{"bind 127.0.0.1:6379": "bind " + address, "user haproxy": "", "group haproxy": ""}
	for i := range 3 {
		changes[fmt.Sprintf("10.0.0.%d:9000", i+1)] = upstreams[i%len(upstreams)]
	}
	if caFile != "" {
		changes["# default-server check-ssl"], changes["/etc/haproxy/snakes-ca.pem"] = "default-server check-ssl", caFile
	}
	for from, to := range changes {
		if !strings.Contains(text, from) {
			t.Fatalf("%s lacks %q", haproxyFile, from)
		}
		text = strings.ReplaceAll(text, from, to)
	}
	return address, text
}

// runHAProxy starts HAProxy, and returns once it accepts connections at address.
func runHAProxy(t *testing.T, address, text string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	must(t, os.WriteFile(file, []byte(text), 0o600))
	cmd := exec.Command("haproxy", "-db", "-f", file)
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() }) // the exit status only reports the kill
	awaitListener(t, "HAProxy", address)
}

// putThrough waits until several writes in a row succeed, which covers every node in the rotation.
func putThrough(c *cluster.Cluster, client *http.Client, url string) {
	c.Await(time.Minute, "HTTP writes succeed", func() error {
		for range 2 * len(c.Nodes()) {
			request, _ := http.NewRequest(http.MethodPut, url, strings.NewReader("hello")) // the URL is valid
			response, err := client.Do(request)
			if err != nil {
				return err
			}
			body, _ := io.ReadAll(response.Body) // only for the message
			_ = response.Body.Close()
			if response.StatusCode/100 != 2 {
				return fmt.Errorf("%s: %s", response.Status, body)
			}
		}
		return nil
	})
}

func TestHAProxyFailsOverBothProtocols(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "haproxy")
	c, _ := startForSentinel(t)
	address, web := startHAProxy(t, c, ""), &http.Client{Timeout: 10 * time.Second}
	defer web.CloseIdleConnections()
	url := "http://" + address + "/0/greeting"
	putThrough(c, web, url)
	if got, err := redisCommand(address, "get", "greeting"); got != "hello" {
		t.Errorf("GET: got %q, %v; want the value written over HTTP", got, err)
	}
	unescaped, _ := http.NewRequest(http.MethodPut, url, strings.NewReader("raw")) // the URL is valid
	unescaped.URL.Opaque = "/auth0|42[1]"
	written, err := web.Do(unescaped)
	must(t, err)
	must(t, written.Body.Close())
	must(t, c.Node(0).Get("auth0%7C42%5B1%5D").Expect(http.StatusOK, "raw"))
	response, err := web.Post("http://"+address+"/-/drain", "", nil)
	must(t, err)
	if _ = response.Body.Close(); response.StatusCode != http.StatusForbidden {
		t.Fatalf("an administrative request through the proxy got %s, want 403", response.Status)
	}

	// The client has no read timeout, so only HAProxy can free it from a frozen node.
	users := startIncrementers(t, goredis.NewClient(&goredis.Options{Addr: address, DB: 1, ReadTimeout: -1}))
	first := c.Node(0)
	must(t, first.Do(http.MethodPost, "/-/drain", "").Expect(http.StatusAccepted))
	c.Await(time.Minute, "new connections avoid the drained node", func() error {
		_, err := redisCommand(address, "ping") // it fails on a drained node
		return err
	})
	users.awaitProgress()
	first.Stop()
	users.awaitProgress()
	users.wantNoneRepeated()

	first.Start()
	awaitReady(t, first, time.Minute)
	c.AwaitMembers(time.Minute)
	c.Node(1).Freeze() // the Redis connections have moved there
	defer c.Node(1).Kill()
	users.awaitProgress()
	putThrough(c, web, url)
}

// The client connects for each request, as PHP does, and never retries.
func TestSIGTERMFailsNoRequestBehindHAProxy(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "haproxy")
	const waits = "until load balancers have noticed"
	c, _ := startForSentinel(t)
	address := startHAProxy(t, c, "")
	putThrough(c, http.DefaultClient, "http://"+address+"/greeting")
	time.Sleep(3 * time.Second) // the nodes recognize HAProxy by its third health check
	stop := cluster.Repeat(10*time.Millisecond, func() {
		if _, err := redisCommand(address, "incr", "counter"); err != nil {
			t.Errorf("INCR: %v", err)
		}
	})
	c.Node(0).Terminate()
	c.Node(0).AwaitExit(time.Minute)
	stop()
	c.Node(1).Stop() // like Ctrl-C
	c.Node(2).Terminate()
	c.Node(2).AwaitExit(time.Minute)
	for i, n := range c.Nodes() {
		if got := strings.Contains(n.Log(), waits); got != (i == 0) {
			t.Errorf("%s has waited for HAProxy: %t", n, got)
		}
	}
}

func TestHAProxyPassesTLSThrough(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "haproxy")
	ca, dir := newAuthority(t), t.TempDir()
	cert, key, secret := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "secret")
	ca.sign(2, cert, key)
	must(t, exec.Command(cluster.Binary(t), "secret", secret).Run())
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--bind", "127.0.0.1", "--tls-cert", cert, "--tls-key", key, "--secret-file", secret}})
	c.Node(0).Start()
	c.StartAll("--join", c.Node(0).Addr())
	address := startHAProxy(t, c, ca.file)
	putThrough(c, ca.client(), "https://"+address+"/0/greeting")
	client := goredis.NewClient(&goredis.Options{Addr: address, TLSConfig: ca.trusts()})
	defer client.Close()
	c.Await(time.Minute, "the value written over HTTPS is readable", func() error { return client.Get(t.Context(), "greeting").Err() })
}
