//go:build system

// Package join tests joining by a DNS name whose set of addresses grows, like a Kubernetes headless
// service while its pods start, by a name whose server starts last or is slow, and by SRV records. The
// tests run on a copy of this machine, whose resolver queries the test.
package join

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/protocol7/snakes/test/deploy/machine"
	"github.com/protocol7/snakes/test/support/cluster"
)

const (
	name     = "snakes-nodes.default.svc.cluster.local."
	patience = time.Minute
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

// names is a DNS server that knows one name.
type names struct {
	mu        sync.Mutex // guards the fields below
	addresses []netip.Addr
	asked     int
	absent    bool // the server does not respond
}

// add adds an address to the name.
func (n *names) add(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addresses = append(n.addresses, netip.MustParseAddr(address))
}

// answer makes the server respond again.
func (n *names) answer() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.absent = false
}

func (n *names) questions() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.asked
}

// ServeDNS implements dns.Handler.
func (n *names) ServeDNS(w dns.ResponseWriter, question *dns.Msg) {
	answer := new(dns.Msg).SetReply(question)
	n.mu.Lock()
	n.asked++
	addresses, absent := slices.Clone(n.addresses), n.absent
	n.mu.Unlock()
	if absent {
		return
	}
	switch q := question.Question[0]; {
	case q.Name != name || len(addresses) == 0:
		answer.Rcode = dns.RcodeNameError
	case q.Qtype == dns.TypeA:
		for _, a := range addresses {
			answer.Answer = append(answer.Answer, &dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 5}, A: a.AsSlice()})
		}
	}
	_ = w.WriteMsg(answer) // the resolver retries
}

const (
	resolver = "nameserver 127.0.0.1\nsearch default.svc.cluster.local\noptions ndots:5\n"
	sources  = "hosts: files dns\n"
)

// serveNames makes handler the DNS server of this copy of a machine.
func serveNames(t *testing.T, handler dns.Handler) {
	t.Helper()
	packets, err := net.ListenPacket("udp", "127.0.0.1:53")
	cluster.Must(t, err)
	serve(t, handler, packets)
	for path, text := range map[string]string{"/etc/resolv.conf": resolver, "/etc/nsswitch.conf": sources} {
		_ = os.Remove(path) // it may be a dangling link on the copy
		cluster.Must(t, os.WriteFile(path, []byte(text), 0o644))
	}
}

// serve responds to queries until the test finishes.
func serve(t *testing.T, handler dns.Handler, packets net.PacketConn) {
	t.Helper()
	server := &dns.Server{PacketConn: packets, Handler: handler}
	done := make(chan error, 1)
	go func() { done <- server.ActivateAndServe() }()
	t.Cleanup(func() {
		if err := server.Shutdown(); err != nil {
			t.Error(err)
		}
		<-done
	})
}

// pods declares three nodes, each with its own address and port 9000, that join by the name.
func pods(t *testing.T) *cluster.Cluster {
	c := cluster.New(t, cluster.Options{Binary: "/srv/program/snakes", Env: []string{"GODEBUG=netdns=go"}})
	for i := range 3 {
		n := c.AddNode()
		n.Host, n.Port = fmt.Sprintf("127.0.0.%d", i+11), 9000
		n.Args = []string{"--bind", n.Host, "--join", "snakes-nodes"}
	}
	return c
}

// enter runs the test on a copy of this machine with the program.
func enter(t *testing.T) bool {
	if machine.Inside() {
		return machine.Enter(t, nil)
	}
	return machine.Enter(t, map[string]string{"/srv/program": filepath.Dir(cluster.Binary(t))})
}

// The name resolves only to the first pod for long enough that it bootstraps a cluster. The other
// pods then start one by one and join it.
func TestNodesJoinByANameThatGrows(t *testing.T) {
	if !enter(t) {
		return
	}
	n := new(names)
	serveNames(t, n)
	c := pods(t)
	first := c.Node(0)
	first.Start() // before the name resolves
	n.add(first.Host)
	c.AwaitMembers(patience, first)
	if err := first.Put("greeting", "hello there").Expect(201); err != nil {
		t.Fatal(err)
	}
	for i := 1; i < 3; i++ {
		c.Node(i).Start()
		n.add(c.Node(i).Host)
		c.AwaitMembers(patience)
	}
	for _, node := range c.Nodes() {
		if err := node.Get("greeting?r=1").Expect(200, "hello there"); err != nil {
			t.Error(err)
		}
	}
	if n.questions() == 0 {
		t.Error("nobody asked for the name: this test shows nothing")
	}
}

// With podManagementPolicy Parallel, all pods start together while the name gains addresses. They
// must form only one cluster.
func TestNodesThatStartAtOnceFoundOneCluster(t *testing.T) {
	if !enter(t) {
		return
	}
	n := new(names)
	serveNames(t, n)
	c := pods(t)
	c.StartAll()
	for _, node := range c.Nodes() {
		n.add(node.Host)
	}
	c.AwaitMembers(patience)
	for _, node := range c.Nodes() {
		if err := node.Put("key"+node.Name+"?w=all", "some value").Expect(201); err != nil {
			t.Error(err)
		}
	}
}
