package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/settings"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
)

// newCA returns the private file of a new CA, and the roots of its clients.
func newCA(t *testing.T) (string, *x509.CertPool) {
	private, public, err := certs.GenerateAuthority()
	cluster.Must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(public)
	return savedFile(t, string(private)), roots
}

func TestACertificateCoversOnlyTheNodesOwnNames(t *testing.T) {
	t.Parallel()
	file, roots := newCA(t)
	n := run(t, Config{
		Name: "db1", Bind: "127.0.0.1", SecretFile: secretFile(t, oldSecret),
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
	oldFile, oldRoots := newCA(t)
	newFile, newRoots := newCA(t)
	secret := secretFile(t, oldSecret)
	a := run(t, Config{Name: "a", Bind: "127.0.0.1", SecretFile: secret, TLSCAKey: oldFile})
	b := run(t, Config{Name: "b", Bind: "127.0.0.1", SecretFile: secret, TLSCAKey: newFile, Join: []string{a.Address()}})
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
	awaitTrue(t, "a warning about different CAs", func() bool {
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

func TestSettingsReportSANsAndAnIgnoredBootstrapExpect(t *testing.T) {
	for want, cfg := range map[string]Config{
		`[]string(nil) true`:                  {BootstrapExpect: 3},
		`[]string{} false`:                    {TLSCAKey: "ca.key", BootstrapExpect: 3, Join: []string{"db1"}},
		`[]string{"::1", "lb.example"} false`: {TLSCAKey: "ca.key", TLSSANs: []string{"LB.example., [0::1]", "lb.example"}},
	} {
		s := settings.Parse(string(wire.EncodeLine(cfg.settings(nil))))
		if got := fmt.Sprintf("%#v %t", s.SANs, s.BootstrapExpectIgnored); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
