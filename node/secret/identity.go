package secret

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

// Protocol is the ALPN protocol between nodes. It distinguishes them from clients on the same port.
const Protocol = "snakes-peer/1"

const (
	lifetime    = 24 * time.Hour // how long a certificate is valid after it is issued
	renewalAge  = lifetime / 4   // the age at which a certificate is replaced
	clockMargin = lifetime / 2   // how far a certificate is backdated, for clocks that are behind
)

var (
	// ErrOtherSecret is returned by the handshake and by [Identity.Peer] if the peer uses a secret
	// that this node does not accept.
	ErrOtherSecret = errors.New("the peer uses a secret that this node does not accept")
	// ErrOtherNode is returned by the handshake if the peer is not the expected node.
	ErrOtherNode = errors.New("a different node responded")
	// ErrNoNode is returned by the handshake and by [Identity.Peer] if the peer has not
	// authenticated as a node.
	ErrNoNode = errors.New("the peer did not authenticate as a node")
)

// Identity holds a node's credentials for mutual TLS with other nodes. It is safe for concurrent
// use.
type Identity struct {
	nodeID, cluster string
	now             func() time.Time
	trust           atomic.Pointer[trust]
}

// trust holds the keys and certificates that are derived from one [Set].
type trust struct {
	// accepted holds the certificate authority of each secret, indexed by key ID.
	accepted map[string]*x509.CertPool
	used     authority                   // the authority of the active secret
	own      atomic.Pointer[certificate] // this node's current certificate
}

// authority is the certificate authority for all nodes that use one secret.
type authority struct {
	certificate *x509.Certificate
	key         ed25519.PrivateKey
}

// certificate is a certificate of this node. issued has no monotonic reading, because peers check
// the validity against their wall clocks.
type certificate struct {
	tls.Certificate
	issued time.Time
}

// NewIdentity returns the identity of node nodeID in the named cluster. secrets must not be empty.
// If now is nil, time.Now is used.
func NewIdentity(secrets Set, cluster, nodeID string, now func() time.Time) (*Identity, error) {
	if now == nil {
		now = time.Now
	}
	i := &Identity{nodeID: nodeID, cluster: cluster, now: now}
	return i, i.Use(secrets)
}

// Use replaces the secrets of i. Existing connections stay open, but [Identity.Peer] rejects those
// that depend on a removed secret. On error, i is unchanged.
func (i *Identity) Use(secrets Set) error {
	if secrets.IsZero() {
		return errors.New("no secret")
	}
	t := &trust{accepted: make(map[string]*x509.CertPool)}
	for n, secret := range secrets.all() {
		a, err := newAuthority(secret, i.cluster)
		if err != nil {
			return fmt.Errorf("derive keys from the secret: %w", err)
		}
		if n == 0 {
			t.used = a
		}
		pool := x509.NewCertPool()
		pool.AddCert(a.certificate)
		t.accepted[string(a.certificate.SubjectKeyId)] = pool
	}
	if _, err := t.currentCertificate(i.nodeID, i.now()); err != nil {
		return err
	}
	i.trust.Store(t)
	return nil
}

// newAuthority derives the authority from a secret. Its key is the same on every node; the
// certificate may differ.
func newAuthority(secret pseudorandomKey, cluster string) (authority, error) {
	seed, err := secret.deriveKey("nodes", cluster)
	if err != nil {
		return authority{}, err
	}
	key := ed25519.NewKeyFromSeed(seed)
	id := sha256.Sum256(key.Public().(ed25519.PublicKey))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "snakes cluster " + cluster},
		SubjectKeyId: id[:20],
		NotBefore:    time.Unix(0, 0),
		// RFC 5280 defines this date to mean that the certificate does not expire.
		NotAfter:              time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC),
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return authority{}, err
	}
	parsed, err := x509.ParseCertificate(der)
	return authority{parsed, key}, err
}

// newCertificate returns a certificate for a node.
func (a authority) newCertificate(nodeID string, now time.Time) (*certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		NotBefore:   now.Add(-clockMargin),
		NotAfter:    now.Add(lifetime),
		URIs:        []*url.URL{{Scheme: "snakes", Opaque: "node:" + nodeID}},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, public, a.key)
	if err != nil {
		return nil, err
	}
	return &certificate{tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, now.Round(0)}, nil
}

// currentCertificate returns this node's certificate. It issues a new one if the clock has moved by
// renewalAge or more in either direction since the last one was issued. Concurrent calls may each
// issue a certificate, all of which are valid.
func (t *trust) currentCertificate(nodeID string, now time.Time) (*tls.Certificate, error) {
	if c := t.own.Load(); c != nil && now.Sub(c.issued).Abs() < renewalAge {
		return &c.Certificate, nil
	}
	c, err := t.used.newCertificate(nodeID, now)
	if err != nil {
		return nil, fmt.Errorf("create a certificate: %w", err)
	}
	t.own.Store(c)
	return &c.Certificate, nil
}

// Server returns the TLS configuration for accepting connections from other nodes. It can be shared
// by all connections, and reflects later calls to [Identity.Use].
func (i *Identity) Server() *tls.Config {
	c := i.baseConfig(func(string) error { return nil })
	c.ClientAuth = tls.RequireAnyClientCert // VerifyConnection verifies it
	c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		return i.trust.Load().currentCertificate(i.nodeID, i.now())
	}
	return c
}

// Client returns the TLS configuration for connecting to a node. An empty id accepts any node;
// [Identity.Peer] then returns its id.
func (i *Identity) Client(nodeID string) *tls.Config {
	c := i.baseConfig(func(id string) error {
		if nodeID != "" && id != nodeID {
			return fmt.Errorf("%w: node %s", ErrOtherNode, id)
		}
		return nil
	})
	c.InsecureSkipVerify = true // VerifyConnection verifies the node id instead of a host name
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return i.trust.Load().currentCertificate(i.nodeID, i.now())
	}
	return c
}

// baseConfig returns the settings that the client and the server share. checkPeer is called with
// the verified node ID, and returns an error to reject the peer.
func (i *Identity) baseConfig(checkPeer func(nodeID string) error) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{Protocol},
		// A session ticket would let a node reconnect after its secret has been removed.
		SessionTicketsDisabled: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			id, err := i.verifyPeer(state)
			if err != nil {
				return err
			}
			return checkPeer(id)
		},
	}
}

// verifyPeer verifies the certificate of the peer and returns its node id.
func (i *Identity) verifyPeer(state tls.ConnectionState) (string, error) {
	if state.NegotiatedProtocol != Protocol || len(state.PeerCertificates) != 1 {
		return "", ErrNoNode
	}
	leaf := state.PeerCertificates[0]
	authority := i.trust.Load().accepted[string(leaf.AuthorityKeyId)]
	if authority == nil {
		return "", ErrOtherSecret
	}
	// Only the authority that the certificate names may have signed it. Peer relies on that.
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots:       authority,
		CurrentTime: i.now(),
		KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	})
	if expired, ok := errors.AsType[x509.CertificateInvalidError](err); ok && expired.Reason == x509.Expired {
		return "", fmt.Errorf("the clocks of the two nodes are hours apart, or one of them has stopped: %w", err)
	}
	if err != nil {
		return "", fmt.Errorf("peer certificate: %w", err)
	}
	return parseNodeID(leaf)
}

// parseNodeID returns the node id that a certificate names.
func parseNodeID(leaf *x509.Certificate) (string, error) {
	if len(leaf.URIs) == 1 && leaf.URIs[0].Scheme == "snakes" {
		if id, found := strings.CutPrefix(leaf.URIs[0].Opaque, "node:"); found && id != "" {
			return id, nil
		}
	}
	return "", ErrNoNode
}

// Peer returns the node ID of the peer on a connection that was established with [Identity.Server]
// or [Identity.Client]. state is nil for a connection without TLS. Peer returns [ErrNoNode] for any
// other connection, and [ErrOtherSecret] if the peer's secret is no longer accepted.
func (i *Identity) Peer(state *tls.ConnectionState) (string, error) {
	if state == nil || !state.HandshakeComplete {
		return "", ErrNoNode
	}
	if state.NegotiatedProtocol != Protocol || len(state.PeerCertificates) != 1 {
		return "", ErrNoNode
	}
	leaf := state.PeerCertificates[0] // verified by verifyPeer
	if i.trust.Load().accepted[string(leaf.AuthorityKeyId)] == nil {
		return "", ErrOtherSecret
	}
	return parseNodeID(leaf)
}
