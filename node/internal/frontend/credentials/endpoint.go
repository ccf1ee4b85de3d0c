package credentials

import (
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/node/secret"
)

// Endpoint is the TLS side of a node's port. The zero value accepts no TLS.
type Endpoint struct {
	// Identity authenticates the node to other nodes. It is nil if there is no secret.
	Identity *secret.Identity

	certificate Certificate
	hosts       ownHosts
}

// NewEndpoint returns the Endpoint of the node with the given id. The caller must call Close, even after an error.
func (s *Store) NewEndpoint(id string) (*Endpoint, error) {
	e := &Endpoint{certificate: s.certificate, hosts: ownHosts{lookup: net.DefaultResolver.LookupHost}}
	if s.cfg.SecretFile == "" && s.cfg.Password == "" {
		return e, nil
	}
	var err error
	e.Identity, err = secret.NewIdentity(s.Secrets(), s.cfg.Cluster, id, nil)
	return e, err
}

// FindHosts checks that the CA permits the hosts that clients are directed to, which are sans and the host of the
// advertised address. It then starts collecting the other hosts of a node that listens on bound. It does nothing
// without a CA. The error is a [*FileError].
func (e *Endpoint) FindHosts(bound netip.Addr, advertised string, sans, seeds []string) error {
	ca, ok := e.certificate.(*certs.Authority)
	if !ok {
		return nil
	}
	host, _, _ := net.SplitHostPort(advertised) // always valid
	if err := ca.Require(append(slices.Clip(sans), host)); err != nil {
		return newFileError(err, true)
	}
	e.hosts.start(bound, host, seeds)
	return nil
}

// Close stops the lookups that FindHosts has started.
func (e *Endpoint) Close() { e.hosts.close() }

// TLSConfig returns the configuration for accepting other nodes and clients, or nil if the node has no secret. ALPN
// distinguishes them. A certificate from the CA also covers hosts, and the current result of identify.
func (e *Endpoint) TLSConfig(hosts []string, identify func() (name, address string)) *tls.Config {
	if e.Identity == nil {
		return nil
	}
	peers := e.Identity.Server()
	var clients *tls.Config
	if e.certificate != nil {
		clients = e.newClientTLSConfig(hosts, identify)
	}
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, secret.Protocol) {
			return peers, nil
		}
		if clients != nil {
			return clients, nil
		}
		return nil, errNoClientTLS
	}}
}

// newClientTLSConfig returns the configuration for accepting clients. It ignores the server name
// that a client requests, so that no client can obtain a certificate for a name of its choice.
func (e *Endpoint) newClientTLSConfig(fixed []string, identify func() (name, address string)) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"http/1.1"},
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			name, address := identify()
			host, _, _ := net.SplitHostPort(address) // always valid
			machine, _ := os.Hostname()              // empty after an error
			local, _, _ := net.SplitHostPort(hello.Conn.LocalAddr().String())
			return e.certificate.Current(slices.Concat(fixed, e.hosts.including(local), []string{name, host, machine}))
		},
	}
}

// errNoClientTLS aborts a client's TLS handshake if the node has no certificate for clients.
var errNoClientTLS = errors.New("this node uses TLS only for connections from other nodes")
