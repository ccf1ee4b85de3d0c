//go:build system

package join

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/protocol7/snakes/test/support/cluster"
)

const service = "_snakes._tcp.example.test"

// zone is a DNS server whose records can be replaced.
type zone struct{ records atomic.Pointer[[]dns.RR] }

// set replaces all records with these lines of a zone file.
func (z *zone) set(t *testing.T, lines ...string) {
	t.Helper()
	var records []dns.RR
	for _, line := range lines {
		record, err := dns.NewRR(line)
		cluster.Must(t, err)
		records = append(records, record)
	}
	z.records.Store(&records)
}

// ServeDNS implements dns.Handler.
func (z *zone) ServeDNS(w dns.ResponseWriter, request *dns.Msg) {
	response := new(dns.Msg).SetRcode(request, dns.RcodeNameError)
	response.Authoritative = true
	question := request.Question[0]
	for _, record := range *z.records.Load() {
		if record.Header().Name != question.Name {
			continue
		}
		response.Rcode = dns.RcodeSuccess
		if record.Header().Rrtype == question.Qtype {
			response.Answer = append(response.Answer, record)
		}
	}
	_ = w.WriteMsg(response) // the resolver retries
}

func srvRecord(target string, port int) string {
	return fmt.Sprintf("%s. SRV 1 1 %d %s.example.test.", service, port, target)
}

// recordsOf returns an SRV record and an address for each node.
func recordsOf(nodes ...*cluster.Node) (lines []string) {
	for _, n := range nodes {
		lines = append(lines, srvRecord(n.Name, n.Port), n.Name+".example.test. A "+n.Host)
	}
	return lines
}

// tasks declares three nodes with arbitrary ports and these flags, and serves an empty zone.
func tasks(t *testing.T, flags ...string) (*cluster.Cluster, *zone) {
	z := new(zone)
	z.set(t)
	serveNames(t, z)
	c := cluster.New(t, cluster.Options{Binary: "/srv/program/snakes", Env: []string{"GODEBUG=netdns=go"}})
	for range 3 {
		c.AddNode().Args = flags
	}
	return c, z
}

// awaitLog waits until all running nodes have logged text.
func awaitLog(c *cluster.Cluster, text string) {
	for _, n := range c.Running() {
		c.Await(patience, "the reason for waiting", func() error {
			if !strings.Contains(n.Log(), text) {
				return fmt.Errorf("%s has not logged %q", n, text)
			}
			return nil
		})
	}
}

// expectNoCluster checks that no running node bootstraps, for longer than a node waits for silent
// seeds without --cluster-size.
func expectNoCluster(c *cluster.Cluster) {
	c.Throughout(8*time.Second, "no cluster", func() error {
		for _, n := range c.Running() {
			if err := n.Get("-/ready").Expect(503); err != nil {
				return err
			}
		}
		return nil
	})
}

func TestNodesJoinBySRVRecordsAndRestartOnNewPorts(t *testing.T) {
	if !enter(t) {
		return
	}
	c, z := tasks(t, "--join", "dnssrv+"+service, "--cluster-size", "3")
	c.StartAll()
	awaitLog(c, "dnssrv+"+service+": the name has no SRV records")
	z.set(t, recordsOf(c.Nodes()...)...)
	c.AwaitMembers(patience)
	cluster.Must(t, c.Node(0).Put("greeting?w=all", "hello").Expect(201))

	for _, n := range c.Nodes() {
		n.Kill()
	}
	for _, n := range c.Nodes() {
		n.NewPort()
	}
	c.StartAll("--join-only")
	z.set(t, recordsOf(c.Nodes()...)...)
	c.AwaitMembers(patience)
	for _, n := range c.Nodes() {
		cluster.Must(t, n.Retry("GET", "/greeting?r=all", "").Expect(200, "hello"))
	}
}

// Three empty nodes would suffice for a bootstrap, but a member with data is registered as well.
func TestNoSecondClusterFormsWhileAnSRVTargetIsMissing(t *testing.T) {
	if !enter(t) {
		return
	}
	c, z := tasks(t, "--join", "dnssrv+"+service, "--bootstrap-expect", "3")
	empty := c.Nodes()
	member := c.AddNode()
	member.Args = nil
	member.Start()
	cluster.Must(t, member.Put("greeting", "hello").Expect(201))
	member.Stop()

	z.set(t, append(recordsOf(empty...), srvRecord(member.Name, member.Port))...)
	for _, n := range empty {
		n.Start()
	}
	awaitLog(c, fmt.Sprintf("%s.example.test.:%d: the host name does not resolve", member.Name, member.Port))
	expectNoCluster(c)

	z.set(t, recordsOf(c.Nodes()...)...)
	awaitLog(c, member.Addr()+": connection refused")
	expectNoCluster(c)

	member.Start()
	c.AwaitMembers(patience)
	for _, n := range empty {
		cluster.Must(t, n.Retry("GET", "/greeting", "").Expect(200, "hello"))
	}
}

// The nodes reach each other through their addresses, so only the lookup prevents the bootstrap.
func TestAFailedSRVLookupPreventsABootstrap(t *testing.T) {
	if !enter(t) {
		return
	}
	c, z := tasks(t)
	for _, n := range c.Nodes() {
		n.Args = []string{"--join", c.Node(0).Addr() + ",dnssrv+" + service, "--cluster-size", "3"}
	}
	c.StartAll()
	awaitLog(c, "the name has no SRV records")
	expectNoCluster(c)

	// The resolver drops a record whose target is an IP address, and returns the others.
	z.set(t, append(recordsOf(c.Nodes()...), service+". SRV 1 1 9000 127.0.0.99.")...)
	awaitLog(c, "the DNS lookup failed")
	expectNoCluster(c)

	z.set(t, recordsOf(c.Nodes()...)...)
	c.AwaitMembers(patience)
}

func TestAnSRVNameWithoutThePrefixGetsAHint(t *testing.T) {
	if !enter(t) {
		return
	}
	c, z := tasks(t, "--join", service)
	z.set(t, recordsOf(c.Nodes()...)...)
	c.Node(0).Start()
	awaitLog(c, "use --join dnssrv+"+service+")")
}
