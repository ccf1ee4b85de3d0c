package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/textfile"
)

// Certificate is the reloadable TLS certificate that this node presents to clients. It is safe for
// concurrent use.
type Certificate struct {
	certFile, keyFile string

	current atomic.Pointer[tls.Certificate] // never nil once it is loaded
}

// LoadCertificate reads a certificate chain and its key from PEM files.
func LoadCertificate(certFile, keyFile string) (*Certificate, error) {
	c := &Certificate{certFile: certFile, keyFile: keyFile}
	return c, c.Load()
}

// Load reloads the files. After an error, the previous certificate stays in use.
func (c *Certificate) Load() error {
	pair, err := LoadKeyPair(c.certFile, c.keyFile)
	if err != nil {
		return fmt.Errorf("certificate %s with key %s: %w", c.certFile, c.keyFile, err)
	}
	c.current.Store(&pair)
	return nil
}

// Lifetime returns when the certificate becomes valid and when it expires.
func (c *Certificate) Lifetime() (notBefore, notAfter time.Time) {
	leaf := c.current.Load().Leaf
	return leaf.NotBefore, leaf.NotAfter
}

// IsValidFor reports whether the certificate covers the host of a HOST:PORT and has not expired.
func (c *Certificate) IsValidFor(address string) bool {
	leaf := c.current.Load().Leaf
	host, _, _ := net.SplitHostPort(address) // an invalid address is not covered
	return leaf.VerifyHostname(host) == nil && time.Now().Before(leaf.NotAfter)
}

// LoadKeyPair is like tls.LoadX509KeyPair, but tolerates files saved by editors. Package pem would
// skip a block that follows a byte-order mark or a space.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := textfile.Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// Current returns the certificate, whichever hosts it covers.
func (c *Certificate) Current([]string) (*tls.Certificate, error) { return c.current.Load(), nil }

// CurlAdvice returns the host name and the options with which curl on this machine can reach the
// node at host. options is empty if the system trusts the certificate. Otherwise it names the
// certificate file itself, regardless of the signing authority.
func (c *Certificate) CurlAdvice(host string) (name, options string) {
	leaf := c.current.Load().Leaf
	if _, err := leaf.Verify(x509.VerifyOptions{Intermediates: intermediatePool(c.current.Load())}); err != nil {
		options = "--cacert " + text.Quote(c.certFile) + " "
	}
	if leaf.VerifyHostname(host) != nil && len(leaf.DNSNames) > 0 {
		return leaf.DNSNames[0], options
	}
	return host, options
}

func intermediatePool(pair *tls.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil { // an invalid certificate cannot verify anything
			pool.AddCert(c)
		}
	}
	return pool
}
