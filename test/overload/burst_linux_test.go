//go:build system

package overload

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

var cores = flag.Float64("cores", 0.1, "CPU limit of each node during a burst")

func startProtected(t *testing.T) *cluster.Cluster {
	c := cluster.New(t, cluster.Options{Nodes: 3, Protected: true})
	c.Start()
	p := newPool(c.Node(0), c.Node(0).Addr(), false, time.Minute)
	defer p.close()
	c.Await(time.Minute, "the database is ready", func() error { return p.sendOn(p.takeIdle()) })
	return c
}

// startHAProxy starts HAProxy with the shipped configuration for TLS. stop returns its log.
func startHAProxy(t *testing.T, c *cluster.Cluster) (address string, stop func() string) {
	cluster.NeedPrograms(t, "haproxy")
	text, err := os.ReadFile("../../deploy/haproxy/haproxy.cfg")
	cluster.Must(t, err)
	address = cluster.FreeAddress(t)
	changes := []string{
		"127.0.0.1:6379", address, "user haproxy", "", "group haproxy", "", "# default-server", "default-server",
		"verify required ca-file /etc/haproxy/snakes-ca.pem", "verify none",
	}
	for i, n := range c.Nodes() {
		changes = append(changes, fmt.Sprintf("10.0.0.%d:9000", i+1), n.Addr())
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	cluster.Must(t, os.WriteFile(file, []byte(strings.NewReplacer(changes...).Replace(string(text))), 0o600))
	var log strings.Builder
	cmd := exec.Command("haproxy", "-db", "-f", file)
	cmd.Stderr = &log
	cluster.Must(t, cmd.Start())
	stop = sync.OnceValue(func() string {
		_, _ = cmd.Process.Kill(), cmd.Wait() // the exit status only reports the kill
		return log.String()
	})
	t.Cleanup(func() { stop() })
	return address, stop
}

// probeLikeKubelet checks liveness without ALPN, from an address that no client uses.
func probeLikeKubelet(n *cluster.Node) error {
	_, config := n.Credentials()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	transport := &http.Transport{TLSClientConfig: config, DialContext: dialer.DialContext, DisableKeepAlives: true}
	response, err := (&http.Client{Transport: transport, Timeout: 5 * time.Second}).Get("https://" + n.Addr() + "/-/healthy")
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// Clients time out after a second, reconnect through HAProxy and retry. Without the backlog of package transport, a node
// then serves at most 1% of its capacity. With it, the share depends on the machine, because the kernel charges the
// node for each connection that it accepts and closes. The limit therefore detects a collapse, not a loss of speed.
func TestANodeServesDuringABurstAndRecovers(t *testing.T) {
	for _, protocol := range []string{"Redis", "HTTP"} {
		t.Run(protocol, func(t *testing.T) {
			c := startProtected(t)
			first := c.Node(0)
			address, stopProxy := startHAProxy(t, c)
			p := newPool(first, address, protocol == "HTTP", time.Second)
			defer p.close()
			const unlimitedRate, connections = 1e6, 64
			p.offer(1000, connections, time.Second)
			for _, n := range c.Nodes() {
				n.LimitCPU(*cores)
			}
			p.offer(unlimitedRate, connections, 2*time.Second)
			capacity := p.offer(unlimitedRate, connections, 5*time.Second)
			binary := cluster.Binary(t)
			defer cluster.Repeat(2*time.Second, func() {
				if _, err := first.Exec(binary, "healthy", "--timeout=4s", "--server", first.Addr()); err != nil {
					t.Errorf("the liveness check failed: %v", err)
				}
				if err := probeLikeKubelet(first); err != nil {
					t.Errorf("the HTTPS probe failed: %v", err)
				}
			})()

			offer := func(factor float64, d time.Duration) float64 {
				return p.offer(factor*capacity, int64(2*capacity), d) / capacity
			}
			const baseLoad = 0.4
			during := offer(5, 15*time.Second)
			offer(baseLoad, 10*time.Second)
			after := offer(baseLoad, 5*time.Second) / baseLoad
			t.Logf("capacity %.0f/s; at five times that load, %.0f%% of it; 10 s later, %.0f%% of the base load",
				capacity, 100*during, 100*after)
			if during < 0.25 || after < 0.9 {
				t.Error("want at least 25% and 90%")
			}
			if log := stopProxy(); strings.Contains(log, "Server ") {
				t.Errorf("HAProxy has changed the state of a node:\n%s", log)
			}
		})
	}
}

// countConnections returns how many connections the node has served as requests, and how many it has shed.
func countConnections(t *testing.T, n *cluster.Node) (served, shed int) {
	metrics := n.Get("-/metrics").Body
	count := func(kind string) int {
		_, rest, _ := strings.Cut(metrics, fmt.Sprintf("\nsnakes_port_connections_total{kind=%q} ", kind))
		text, _, _ := strings.Cut(rest, "\n")
		value, err := strconv.Atoi(text)
		cluster.Must(t, err)
		return value
	}
	return count("requests"), count("crowded")
}

// The share of the capacity varies too much to show whether a node serves clients that have left, so this test counts
// them. The backlog admits fewer than 200 connections before their wait is long, and a slow machine admits even fewer.
func TestTheAbandonedConnectionsOfABurstAreNotServed(t *testing.T) {
	const abandoned = 600
	c := cluster.New(t, cluster.Options{Nodes: 1})
	c.Start()
	n := c.Node(0)
	servedBefore, shedBefore := countConnections(t, n)
	n.Freeze()
	for range abandoned {
		conn, err := net.DialTimeout("tcp", n.Addr(), 10*time.Second)
		cluster.Must(t, err)
		_, err = io.WriteString(conn, "PING\r\n")
		cluster.Must(t, errors.Join(err, conn.Close()))
	}
	time.Sleep(100 * time.Millisecond) // the node uses its backlog only after it has accepted a connection late
	n.Thaw()
	var served, shed int
	c.Await(time.Minute, "the backlog is empty", func() error {
		served, shed = countConnections(t, n)
		served -= servedBefore
		shed -= shedBefore
		if served+shed < abandoned {
			return fmt.Errorf("%d connections were served, and %d shed", served, shed)
		}
		return nil
	})
	t.Logf("%d connections were served, and %d shed", served, shed)
	if shed < abandoned/2 {
		t.Errorf("want at least %d of %d to be shed", abandoned/2, abandoned)
	}
}

func TestABurstOfNewConnectionsLosesNone(t *testing.T) {
	n := startProtected(t).Node(0)
	for _, isHTTP := range []bool{false, true} {
		p := newPool(n, n.Addr(), isHTTP, 10*time.Second)
		began := time.Now()
		for range 2000 {
			p.requests.Go(func() {
				if err := p.sendOn(nil); err != nil && !errors.Is(err, errRejected) {
					t.Error(err)
				}
			})
		}
		p.close()
		t.Logf("HTTP %t: %d requests were served in %v", isHTTP, p.served.Load(), time.Since(began))
	}
}
