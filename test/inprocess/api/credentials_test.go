package api

import (
	"crypto/tls"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestACertificateCoversOnlyTheNodesOwnNames(t *testing.T) {
	t.Parallel()
	file, roots := nodetest.NewCA(t)
	n := embedded.Run(t, node.Config{
		Name: "db1", Bind: "127.0.0.1", SecretFile: nodetest.SecretFile(t, nodetest.OldSecret),
		TLSCAKey: file, TLSSANs: []string{"LB.example, 192.0.2.1", "[2001:db8::1]"},
	})
	machine, _ := os.Hostname()
	for host, want := range map[string]bool{
		"localhost": true, "127.0.0.1": true, "::1": true, "db1": true, machine: certs.IsCertifiable(machine),
		"lb.example": true, "192.0.2.1": true, "2001:db8::1": true, "bank.example": false, "192.0.2.2": false,
	} {
		conn, err := tls.Dial("tcp", n.Address(), &tls.Config{RootCAs: roots, ServerName: host})
		if (err == nil) != want {
			t.Errorf("%s: got %v, want a valid certificate: %t", host, err, want)
		}
		if err == nil {
			_ = conn.Close()
		}
	}
}

func TestTheCAIsReplacedWithoutClosingConnections(t *testing.T) {
	t.Parallel()
	oldFile, oldRoots := nodetest.NewCA(t)
	newFile, newRoots := nodetest.NewCA(t)
	secret := nodetest.SecretFile(t, nodetest.OldSecret)
	a := embedded.Run(t, node.Config{Name: "a", Bind: "127.0.0.1", SecretFile: secret, TLSCAKey: oldFile})
	b := embedded.Run(t, node.Config{Name: "b", Bind: "127.0.0.1", SecretFile: secret, TLSCAKey: newFile, Join: []string{a.Address()}})
	conn, err := tls.Dial("tcp", a.Address(), &tls.Config{RootCAs: oldRoots})
	cluster.Must(t, err)
	defer conn.Close()
	c, err := client.New(client.Config{Servers: []string{"https://" + b.Address()}, RootCAs: newRoots})
	cluster.Must(t, err)
	defer c.Close()
	// checkCluster returns the errors of the nodes that a new client cannot verify, and any warning about the CA.
	checkCluster := func() error {
		views, err := c.Survey(t.Context())
		for _, v := range views {
			err = errors.Join(err, v.Err)
		}
		for _, p := range verdict.Of(views, time.Now()).Problems {
			if p.Code == verdict.CodeSettingsDiffer {
				err = errors.Join(err, errors.New(p.What))
			}
		}
		return err
	}
	nodetest.Await(t, "a warning about different CAs", func() bool {
		err := checkCluster()
		return err != nil && strings.Contains(err.Error(), "--tls-ca-key differs")
	})

	text, err := os.ReadFile(newFile)
	cluster.Must(t, errors.Join(err, os.WriteFile(oldFile, text, 0o600)))
	cluster.Await(t, time.Minute, "both nodes to use the new CA", checkCluster)
	if reply, err := redis.NewConn(conn).Do("echo", "open"); string(reply) != "open" {
		t.Errorf("on the old connection: got %q, %v", reply, err)
	}
}

func TestInsecureIsSaidWhereverSomebodyLooks(t *testing.T) {
	var out strings.Builder
	n := embedded.Run(t, node.Config{Bind: "0.0.0.0", Advertise: "127.0.0.1", Insecure: true, Output: &out})
	if !strings.HasPrefix(out.String(), "WARNING: --insecure: ") {
		t.Errorf("got banner %q, want a warning first", out.String())
	}
	nodetest.Await(t, "ready, and INSECURE", func() bool {
		got := n.Ask(t, "GET", "/-/ready", "")
		return strings.HasPrefix(got, "200 ") && strings.Contains(got, "[!] INSECURE: ")
	})
	if got := n.Ask(t, "GET", "/-/members?format=text", ""); !strings.Contains(got, ", writable, INSECURE\n") {
		t.Errorf("got %q, want INSECURE", got)
	}
	if got := n.Ask(t, "GET", "/-/members", ""); !strings.Contains(got, `"protected":false`) {
		t.Errorf("got %q, want it not protected", got)
	}
}
