//go:build system

package redis

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
)

// BenchmarkPlannedRestarts restarts one node per iteration, under libraries with their default settings.
// It reports the failed requests, and fails if a counter differs from its acknowledged increments:
//
//	go test -tags system ./test/redis -run '^$' -bench PlannedRestarts -benchtime 30x -timeout 1h -v
//
// All libraries connect through HAProxy. With sentinel=true, further clients use Sentinel at the same time.
// Each client has three workers, whose requests are four increments and a pause of 20 to 300 ms. The
// arguments of a driver in testdata/restarts are its key, the file whose creation stops it, the URL
// scheme, and the port of HAProxy or those of the Sentinels. It prints "+" for each acknowledged
// increment, and "!" and a message for each failed request.
//
// During each stop, further HTTP clients use keep-alive connections directly to that node. They cannot fail over, so
// their failures do not count, but an increment without a response must not have run.
func BenchmarkPlannedRestarts(b *testing.B) {
	cluster.NeedPrograms(b, "haproxy", "celery", "ruby", "php", "node", "npm")
	modules := b.TempDir()
	install := exec.Command("npm", "install", "--prefix", modules, "--no-audit", "--no-fund", "--ignore-scripts", "ioredis@6.2.0")
	if output, err := install.CombinedOutput(); err != nil {
		cluster.SkipMissing(b, "npm install: %v: %s", err, output)
	}
	b.Setenv("NODE_PATH", filepath.Join(modules, "node_modules"))
	for _, hasSentinel := range []bool{false, true} {
		for _, hasTLS := range []bool{false, true} {
			for _, drains := range []bool{false, true} {
				b.Run(fmt.Sprintf("sentinel=%t/tls=%t/drain=%t", hasSentinel, hasTLS, drains), func(b *testing.B) {
					r := startRestartBench(b, hasTLS)
					r.startClients(hasSentinel)
					time.Sleep(3 * time.Second) // the nodes recognize HAProxy by its third health check
					var longest time.Duration
					for i := 0; b.Loop(); i++ {
						longest = max(longest, r.restart(r.Node(i%3), drains))
					}
					b.ReportMetric(longest.Seconds(), "s/longest-stop")
					r.report()
				})
			}
		}
	}
}

// restartBench is a cluster behind HAProxy, with its clients.
type restartBench struct {
	*cluster.Cluster
	b       *testing.B
	dir     string
	proxy   string
	tls     *tls.Config // nil without TLS
	keys    []string    // one for each client, which also names its output file
	clients sync.WaitGroup
	// direct counts the acknowledged increments of the direct HTTP clients.
	direct atomic.Int64
}

func (r *restartBench) path(name string) string { return filepath.Join(r.dir, name) }

func startRestartBench(b *testing.B, hasTLS bool) *restartBench {
	r := &restartBench{b: b, dir: b.TempDir(), proxy: cluster.FreeAddress(b)}
	args := []string{"--bind", "127.0.0.1"}
	changes := []string{"127.0.0.1:6379", r.proxy, "user haproxy", "", "group haproxy", "maxconn 200"}
	if hasTLS {
		cluster.Must(b, exec.Command(cluster.Binary(b), "secret", r.path("secret"), "--ca", r.path("ca.key")).Run())
		args = append(args, "--secret-file", r.path("secret"), "--tls-ca-key", r.path("ca.key"))
		changes = append(changes, "# default-server", "default-server", "/etc/haproxy/snakes-ca.pem", r.path("ca.pem"))
		ca, err := os.ReadFile(r.path("ca.pem"))
		cluster.Must(b, err)
		r.tls = &tls.Config{RootCAs: x509.NewCertPool()}
		r.tls.RootCAs.AppendCertsFromPEM(ca)
		b.Setenv("SSL_CERT_FILE", r.path("ca.pem"))
		b.Setenv("NODE_EXTRA_CA_CERTS", r.path("ca.pem"))
	}
	r.Cluster = cluster.New(b, cluster.Options{Nodes: 3, ClusterName: "snakes", Args: args})
	r.Node(0).Start()
	r.StartAll("--join", r.Node(0).Addr())
	for i, n := range r.Nodes() {
		changes = append(changes, fmt.Sprintf("10.0.0.%d:9000", i+1), n.Addr())
		r.awaitReady(n.Addr())
	}
	config, err := os.ReadFile("../../deploy/haproxy/haproxy.cfg")
	cluster.Must(b, err)
	cluster.Must(b, os.WriteFile(r.path("haproxy.cfg"), []byte(strings.NewReplacer(changes...).Replace(string(config))), 0o600))
	haproxy := exec.CommandContext(b.Context(), "haproxy", "-db", "-f", r.path("haproxy.cfg"))
	var log strings.Builder
	haproxy.Stderr = &log
	cluster.Must(b, haproxy.Start())
	b.Cleanup(func() {
		_ = haproxy.Wait() // the exit status only reports the kill
		for line := range strings.Lines(log.String()) {
			if strings.Contains(line, "is DOWN") && strings.Contains(line, "timeout") {
				b.Logf("the machine is overloaded, so HAProxy has closed connections: %s", line)
			}
		}
	})
	r.awaitReady(r.proxy)
	return r
}

// ask sends one command to database 1 on a new connection, and returns the reply or the error as text.
func (r *restartBench) ask(address string, args ...any) string {
	client := goredis.NewClient(&goredis.Options{Addr: address, DB: 1, TLSConfig: r.tls})
	defer client.Close()
	reply, err := client.Do(r.b.Context(), args...).Result()
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(reply)
}

// awaitReady waits until the node at address sees the other members, and serves the database.
func (r *restartBench) awaitReady(address string) {
	r.Await(time.Minute, address+" is ready", func() error {
		info := r.ask(address, "info", "replication")
		if length := r.ask(address, "xlen", "missing"); length != "0" || !strings.Contains(info, "connected_slaves:2") {
			return fmt.Errorf("got %q and %q", length, info)
		}
		return nil
	})
}

// startClients returns once every client has made an increment. phpredis and fetch cannot follow a Sentinel.
func (r *restartBench) startClients(hasSentinel bool) {
	r.b.Cleanup(r.stopClients)
	celery, _ := exec.LookPath("celery") // it exists, and its environment has a current redis-py
	celery, err := filepath.EvalSymlinks(celery)
	cluster.Must(r.b, err)
	sentinels := []string{r.Node(0).Addr(), r.Node(1).Addr(), r.Node(2).Addr()}
	for _, library := range []struct{ name, interpreter, driver string }{
		{"redis-py", filepath.Join(filepath.Dir(celery), "python3"), "client.py"},
		{"redis-rb", "ruby", "client.rb"},
		{"ioredis", "node", "client.cjs"},
	} {
		r.startDriver(library.name+":HAProxy", library.interpreter, library.driver, r.proxy)
		if hasSentinel {
			r.startDriver(library.name+":Sentinel", library.interpreter, library.driver, sentinels...)
		}
	}
	r.startDriver("phpredis:HAProxy", "php", "client.php", r.proxy)
	r.startDriver("fetch:HAProxy", "node", "client.cjs", r.proxy)
	r.startGoRedis("go-redis:HAProxy", goredis.NewClient(&goredis.Options{Addr: r.proxy, DB: 1, TLSConfig: r.tls}))
	if hasSentinel {
		r.startGoRedis("go-redis:Sentinel", goredis.NewFailoverClient(&goredis.FailoverOptions{
			MasterName: "snakes", SentinelAddrs: sentinels, DB: 1, TLSConfig: r.tls,
		}))
	}
	for _, key := range r.keys {
		r.Await(time.Minute, key, func() error {
			if output := r.readOutput(key); !strings.Contains(output, "+\n") {
				return fmt.Errorf("got %.1000s", output)
			}
			return nil
		})
	}
}

func (r *restartBench) createOutput(key string) *os.File {
	r.keys = append(r.keys, key)
	output, err := os.OpenFile(r.path(key), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	cluster.Must(r.b, err)
	r.b.Cleanup(func() { _ = output.Close() }) // it has been read
	return output
}

func (r *restartBench) readOutput(key string) string {
	output, err := os.ReadFile(r.path(key))
	cluster.Must(r.b, err)
	return string(output)
}

func (r *restartBench) startDriver(key, interpreter, driver string, addresses ...string) {
	scheme := "redis"
	if r.tls != nil {
		scheme = "rediss"
	}
	cmd := exec.CommandContext(r.b.Context(), interpreter, "testdata/restarts/"+driver, key, r.path("stop"), scheme)
	for _, address := range addresses {
		_, port, _ := net.SplitHostPort(address) // the address is valid
		cmd.Args = append(cmd.Args, port)
	}
	cmd.Stdout = r.createOutput(key)
	cmd.Stderr = cmd.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // PHP forks its workers
	r.clients.Go(func() {
		if err := cmd.Run(); err != nil {
			r.b.Errorf("%s: %v", key, err)
		}
	})
}

func (r *restartBench) startGoRedis(key string, client *goredis.Client) {
	output := r.createOutput(key)
	r.b.Cleanup(func() { _ = client.Close() }) // its requests have finished
	for range 3 {
		r.clients.Go(func() {
			for _, err := os.Stat(r.path("stop")); err != nil; _, err = os.Stat(r.path("stop")) {
				for range 4 {
					if err := client.Incr(r.b.Context(), key).Err(); err != nil {
						fmt.Fprintf(output, "!%v\n", err)
						break
					}
					fmt.Fprintln(output, "+")
				}
				time.Sleep(20*time.Millisecond + rand.N(280*time.Millisecond))
			}
		})
	}
}

func (r *restartBench) stopClients() {
	cluster.Must(r.b, os.WriteFile(r.path("stop"), nil, 0o600))
	r.clients.Wait()
}

func (r *restartBench) runCommand(n *cluster.Node, args ...string) {
	server := "--server=http://"
	if r.tls != nil {
		server = "--server=https://"
	}
	if output, err := exec.Command(cluster.Binary(r.b), append(args, server+n.Addr())...).CombinedOutput(); err != nil {
		r.b.Fatalf("%s: %v: %s", args[0], err, output)
	}
}

// startDirectClients returns once each client has a connection to n. A client exits when that connection closes.
func (r *restartBench) startDirectClients(n *cluster.Node) {
	url := "http://" + n.Addr() + "/-/redis/1"
	if r.tls != nil {
		url = "https://" + n.Addr() + "/-/redis/1"
	}
	var connected sync.WaitGroup
	for range 40 {
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: r.tls.Clone()}}
		increment := func() (isOpen bool) {
			response, err := client.Post(url, "application/json", strings.NewReader(`["INCR","direct"]`))
			if err != nil {
				return false
			}
			defer response.Body.Close()
			_, err = io.Copy(io.Discard, response.Body)
			if err == nil && response.StatusCode == http.StatusOK {
				r.direct.Add(1)
			}
			return err == nil && !response.Close
		}
		connected.Add(1)
		r.clients.Go(func() {
			defer client.CloseIdleConnections()
			isOpen := increment()
			connected.Done()
			for isOpen && r.b.Context().Err() == nil {
				time.Sleep(rand.N(20 * time.Millisecond))
				isOpen = increment()
			}
		})
	}
	connected.Wait()
}

// restart returns the time from SIGTERM until the node has exited.
func (r *restartBench) restart(n *cluster.Node, drains bool) time.Duration {
	r.startDirectClients(n)
	if drains {
		r.runCommand(n, "drain", "--timeout=5s", "--linger=4s")
	}
	began := time.Now()
	n.Terminate()
	if code := n.AwaitExit(time.Minute); code != 0 {
		r.b.Fatalf("%s exited with code %d", n, code)
	}
	took := time.Since(began)
	n.Start()
	r.runCommand(n, "status", "--wait=ready", "--timeout=1m")
	return took
}

func (r *restartBench) report() {
	r.stopClients()
	var increments, failed int
	for _, key := range r.keys {
		acknowledged := 0
		failures := make(map[string]int)
		for line := range strings.Lines(r.readOutput(key)) {
			if line == "+\n" {
				acknowledged++
			} else if message, ok := strings.CutPrefix(line, "!"); ok {
				failures[strings.TrimSpace(message)]++
				failed++
			}
		}
		increments += acknowledged
		r.b.Logf("%-18s %6d increments, failures: %v", key, acknowledged, failures)
		if got := r.ask(r.proxy, "get", key); got != fmt.Sprint(acknowledged) {
			r.b.Errorf("%s: the counter is %s after %d acknowledged increments", key, got, acknowledged)
		}
	}
	if got := r.ask(r.proxy, "get", "direct"); got != fmt.Sprint(r.direct.Load()) {
		r.b.Errorf("direct HTTP clients: the counter is %s after %d acknowledged increments", got, r.direct.Load())
	}
	r.b.ReportMetric(float64(r.direct.Load()), "direct-increments")
	r.b.ReportMetric(float64(increments), "increments")
	r.b.ReportMetric(float64(failed), "failed-requests")
}
