package node

import (
	"crypto/tls"
	"net"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/protocol7/snakes/node/certs"
	"github.com/protocol7/snakes/node/secret"
)

// certificateSource provides the certificate for clients. It is a [certs.Certificate] from the
// operator, or a [certs.Authority].
type certificateSource interface {
	Load() error
	Current(hosts []string) (*tls.Certificate, error)
	Lifetime() (notBefore, notAfter time.Time)
	IsValidFor(address string) bool
	CurlAdvice(host string) (name, options string)
}

// loadCertificate sets n.certificate if clients must use TLS.
func (n *Node) loadCertificate() (err error) {
	switch c := n.cfg; {
	case c.TLSCAKey != "":
		n.files = append(n.files, watchFiles(secret.ReadFile, (*Node).reloadCertificate, c.TLSCAKey))
		n.certificate, err = certs.LoadAuthority(c.TLSCAKey)
	case c.TLSCert != "":
		n.files = append(n.files, watchFiles(os.ReadFile, (*Node).reloadCertificate, c.TLSCert, c.TLSKey))
		n.certificate, err = certs.LoadCertificate(c.TLSCert, c.TLSKey)
	}
	return err
}

// findCertificateHosts checks that the CA permits the hosts that clients are directed to, and starts collecting
// the other hosts of this node. The port must be open.
func (n *Node) findCertificateHosts() error {
	ca, ok := n.certificate.(*certs.Authority)
	if !ok {
		return nil
	}
	host, _, _ := net.SplitHostPort(n.address) // always valid
	if err := ca.Require(append(n.cfg.extraHosts(), host)); err != nil {
		return newFileError(err, true)
	}
	seeds, _ := n.cfg.parseJoin() // Validate has checked them
	n.hosts.start(n.transport.Addr().Addr(), host, seeds)
	return nil
}

// newClientTLSConfig returns the configuration for accepting clients. It ignores the server name
// that a client requests, so that no client can obtain a certificate for a name of its choice.
func (n *Node) newClientTLSConfig() *tls.Config {
	fixed := append(n.cfg.extraHosts(), "localhost", "127.0.0.1", "::1", n.cfg.Bind, n.cfg.Name)
	identify := n.newIdentifier()
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"http/1.1"},
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			name, address := identify()
			host, _, _ := net.SplitHostPort(address) // always valid
			machine, _ := os.Hostname()              // empty after an error
			local, _, _ := net.SplitHostPort(hello.Conn.LocalAddr().String())
			return n.certificate.Current(slices.Concat(fixed, n.hosts.including(local), []string{name, host, machine}))
		},
	}
}

// newIdentifier returns a function that reports the node's current name and advertised address.
// They are constant while the node has no membership, for example while it loads its data.
func (n *Node) newIdentifier() func() (name, address string) {
	if n.membership != nil {
		return func() (string, string) { return n.Name(), n.Address() }
	}
	name, address := n.name, n.address
	return func() (string, string) { return name, address }
}

// extraHosts returns the names and addresses in TLSSANs.
func (c Config) extraHosts() (hosts []string) {
	isSeparator := func(r rune) bool { return r == ',' || unicode.IsSpace(r) }
	for host := range strings.FieldsFuncSeq(strings.Join(c.TLSSANs, ","), isSeparator) {
		hosts = append(hosts, strings.Trim(host, "[]"))
	}
	return hosts
}

// reportedSANs returns client.Settings.SANs.
func (c Config) reportedSANs() []string {
	if c.TLSCAKey == "" {
		return nil
	}
	hosts := []string{}
	for _, host := range c.extraHosts() {
		if ip := net.ParseIP(host); ip != nil {
			host = ip.String()
		}
		hosts = append(hosts, strings.ToLower(strings.TrimSuffix(host, ".")))
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// checkTLS calls addIf for each rule about the TLS settings.
func (c Config) checkTLS(addIf func(isBroken bool, format string, args ...any)) {
	const needsSecret = "%s requires --secret-file: without a secret, other nodes connect to the same port without TLS"
	if c.TLSCAKey == "" {
		addIf((c.TLSCert == "") != (c.TLSKey == ""), "--tls-cert and --tls-key must be used together")
		addIf(c.TLSCert != "" && c.TLSKey != "" && !c.hasSecret(), needsSecret, "--tls-cert")
		addIf(len(c.TLSSANs) > 0, "--tls-san requires --tls-ca-key")
		return
	}
	addIf(c.TLSCert != "" || c.TLSKey != "",
		"--tls-ca-key cannot be used with --tls-cert or --tls-key, because the node issues its own certificate")
	addIf(!c.hasSecret(), needsSecret, "--tls-ca-key")
	for _, host := range c.extraHosts() {
		addIf(!certs.IsCertifiable(host),
			"--tls-san %q must be an ASCII host name or an IP address, without a scheme or port", host)
	}
}
