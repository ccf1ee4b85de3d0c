//go:build system

package join

import (
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// Every lookup takes the resolver's timeout of 5 s, because the first name server never responds.
func TestNodesStartAndJoinWhileTheFirstNameServerIsSilent(t *testing.T) {
	if !enter(t) {
		return
	}
	c, z := tasks(t)
	z.set(t, recordsOf(c.Nodes()...)...)
	silent, err := net.ListenPacket("udp", "127.0.0.2:53")
	cluster.Must(t, err)
	defer silent.Close()
	cluster.Must(t, os.WriteFile("/etc/resolv.conf", []byte("nameserver 127.0.0.2\nnameserver 127.0.0.1\n"), 0o644))
	for _, n := range c.Nodes() {
		n.Args = []string{"--join", "dnssrv+" + service, "--cluster-size", "3", "--advertise", n.Name + ".example.test"}
	}
	awaitMembers := func() {
		c.Await(2*patience, "three ready members", func() error {
			for _, n := range c.Nodes() {
				if m, err := n.Members(); err != nil || m.Alive != 3 || n.Get("-/ready").Expect(200) != nil {
					return fmt.Errorf("%s sees %s, %v", n, m, err)
				}
			}
			return nil
		})
	}
	c.StartAll()
	awaitMembers()
	cluster.Must(t, c.Node(0).Retry("PUT", "/greeting?w=all", "hello").Expect(201))

	restarted := c.Node(2)
	restarted.Stop()
	restarted.Start()
	awaitMembers()
	cluster.Must(t, restarted.Retry("GET", "/greeting?r=all", "").Expect(200, "hello"))
}
