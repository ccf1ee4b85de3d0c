package cluster

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"time"
)

// adminToken is the token of a cluster with Options.Protected or Options.Password.
const adminToken = "the-admin-token-of-a-test"

// protect creates the files for Options.Protected, and adds them to the environment of the nodes.
func (c *Cluster) protect() {
	public, private, err := ed25519.GenerateKey(nil)
	Must(c.t, err)
	template := &x509.Certificate{
		NotBefore:   time.Now().Add(-time.Hour),
		NotAfter:    time.Now().Add(24 * time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	Must(c.t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	Must(c.t, err)
	certificate = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	c.clientTLS = &tls.Config{RootCAs: x509.NewCertPool()}
	c.clientTLS.RootCAs.AppendCertsFromPEM(certificate)
	env := []string{"SNAKES_BIND=127.0.0.1"}
	for variable, content := range map[string][]byte{
		"SNAKES_SECRET_FILE": []byte(rand.Text()),
		"SNAKES_TOKEN_FILE":  []byte("admin " + adminToken),
		"SNAKES_TLS_CERT":    certificate,
		"SNAKES_TLS_KEY":     pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
	} {
		path := filepath.Join(c.dir, variable)
		Must(c.t, os.WriteFile(path, content, 0o600))
		env = append(env, variable+"="+path)
	}
	c.options.Env = append(env, c.options.Env...)
}

// Credentials returns the admin token and the TLS settings for clients of n. They are empty and nil
// without Options.Protected.
func (n *Node) Credentials() (token string, config *tls.Config) {
	if !n.cluster.options.Protected {
		return "", nil
	}
	return adminToken, n.cluster.clientTLS.Clone()
}
