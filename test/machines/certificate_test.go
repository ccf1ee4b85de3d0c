//go:build e2e

package machines_test

import (
	"path/filepath"
	"testing"

	"github.com/protocol7/snakes/test/machines"
)

func TestTheCertificateFollowsANewAddress(t *testing.T) {
	t.Parallel()
	m := machines.New(t)
	dir := t.TempDir()
	key := filepath.Join(dir, "ca.key")
	m.On(0, m.Program(), "secret", "--ca", key)
	m.Start(0, "--tls-ca-key", key)
	m.Start(1, "--tls-ca-key", key, "--join", m.Node(0).Host)
	verify := func() error {
		_, err := m.Node(2).Exec(m.Program(), "status", "-q",
			"--server", "https://"+m.Node(1).Addr(), "--cacert", filepath.Join(dir, "ca.pem"))
		return err
	}
	m.Await(patience, "a certificate for the first address", verify)
	m.Unplug(1)
	m.Plug(1, address(100))
	m.Await(patience, "a certificate for the new address", verify)
}
