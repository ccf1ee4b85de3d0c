package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership/advertise"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/replication"
)

// dialTimeout applies separately to connecting and to the TLS handshake. A peer on the same network
// responds within milliseconds, and an unreachable peer should not delay a request for longer than
// an unresponsive one does.
const dialTimeout = replication.DefaultSilence

// connections is the pool of keep-alive connections to peers. With an identity, the connections use
// TLS, and each is bound to the node that it was authenticated for. net/http keys its pool by URL
// host, so the url method puts the node ID in the host. Otherwise a request for a node that used to
// have an address could reuse a connection to the node that has it now.
type connections struct {
	identity     *secret.Identity // nil without a secret
	logger       hclog.Logger
	names        nameDialer
	current      atomic.Pointer[http.Transport]
	small        *http.Transport // for small-packet probes; uses a new connection per request
	authFailures sync.Map        // IDs or addresses whose authentication failure has been logged
}

func newConnections(identity *secret.Identity, logger hclog.Logger) *connections {
	c := &connections{identity: identity, logger: cmp.Or(logger, hclog.NewNullLogger())}
	c.names = nameDialer{lookup: advertise.LookupInSystem, connect: dialTCP}
	c.current.Store(c.newTransport())
	c.small = c.newTransport()
	c.small.DisableKeepAlives = true
	return c
}

var dialer = net.Dialer{Timeout: dialTimeout, KeepAlive: 15 * time.Second}

// smallSegment is a TCP segment size that every IPv4 network delivers. See RFC 9293, section 3.7.1.
const smallSegment = 536

// smallPackets is the context key that limits a request and its response to smallSegment.
// LinkProber uses it to detect MTU problems.
type smallPackets struct{}

func withSmallPackets(ctx context.Context) context.Context {
	return context.WithValue(ctx, smallPackets{}, true)
}

func usesSmallPackets(ctx context.Context) bool { return ctx.Value(smallPackets{}) != nil }

// dialTCP returns a connection that discards unsent data when it is closed. By default the kernel
// keeps retransmitting buffered data for minutes. A long-abandoned write could then arrive after
// the tombstone of a later delete was purged, and resurrect the key.
func dialTCP(ctx context.Context, network, address string) (net.Conn, error) {
	d := dialer
	if usesSmallPackets(ctx) { // net/http dials with the values of the request's context
		d.Control = func(_, _ string, conn syscall.RawConn) error {
			return limitSegments(conn, smallSegment)
		}
	}
	conn, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if err := conn.(*net.TCPConn).SetLinger(0); err != nil {
		_ = conn.Close() // nothing was sent on it
		return nil, err
	}
	limitUnsent(conn.(*net.TCPConn))
	return conn, nil
}

func (c *connections) newTransport() *http.Transport {
	return &http.Transport{
		// Proxy stays nil, because proxy environment variables are meant for external hosts.
		DialContext: c.names.dial,
		DialTLSContext: func(ctx context.Context, _, host string) (net.Conn, error) {
			return c.dial(ctx, host)
		},
		MaxIdleConnsPerHost: 256, // the number of concurrent requests under load
		// This is half of the server's idle timeout, so that the client closes idle connections
		// first and never picks one that the server is closing.
		IdleConnTimeout:        wire.PeerIdleTime / 2,
		DisableCompression:     true,
		MaxResponseHeaderBytes: wire.MaxHeader,
		ReadBufferSize:         16 << 10,
		WriteBufferSize:        16 << 10,
	}
}

// tlsConn is a TLS connection whose Close does not block. tls.Conn.Close sends an alert first,
// which takes up to 5 s if the peer is not reading.
type tlsConn struct{ *tls.Conn }

// Close implements net.Conn.
func (p tlsConn) Close() error { return p.NetConn().Close() }

// url returns the URL of path on node id at address.
func (c *connections) url(id, address, path string) *url.URL {
	if c.identity == nil {
		return &url.URL{Scheme: "http", Host: address, Path: path}
	}
	host, port, _ := net.SplitHostPort(address) // an invalid address makes the dial fail later
	return &url.URL{Scheme: "https", Host: net.JoinHostPort(id+"."+host, port), Path: path}
}

// dial opens a mutually authenticated TLS connection. host has the form ID.HOST:PORT, as built by
// url. An empty ID accepts any node of the cluster.
func (c *connections) dial(ctx context.Context, host string) (net.Conn, error) {
	id, address, _ := strings.Cut(host, ".")
	if strings.HasPrefix(id, "[") { // for IPv6, the brackets also enclose the ID
		id = id[1:]
		address = "[" + address
	}
	tcp, err := c.names.dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn := tls.Client(tcp, c.identity.Client(id))
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = tcp.Close() // nothing was sent on it
		if errors.Is(err, secret.ErrOtherNode) {
			return nil, fmt.Errorf("%w: %w", errkind.ErrMisdirected, err)
		}
		c.logAuthFailure(ctx, id, address, err)
		return nil, fmt.Errorf("authenticate as nodes of the same cluster: %w", err)
	}
	c.authFailures.Delete(id)
	return tlsConn{conn}, nil
}

// identifyNode returns the ID that the node at address proves in a TLS handshake.
func (c *connections) identifyNode(ctx context.Context, address string) (id string, err error) {
	conn, err := c.dial(ctx, "."+address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	state := conn.(tlsConn).ConnectionState()
	return c.identity.Peer(&state)
}

// dialPeer opens an unpooled connection for a URL that url returned.
func (c *connections) dialPeer(ctx context.Context, to *url.URL) (net.Conn, error) {
	if c.identity == nil {
		return c.names.dial(ctx, "tcp", to.Host)
	}
	return c.dial(ctx, to.Host)
}

// CheckPort opens and closes a TCP connection to a HOST:PORT.
func (c *connections) CheckPort(ctx context.Context, address string) error {
	conn, err := c.names.dial(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// logAuthFailure logs a failed handshake, once per peer until a handshake succeeds.
func (c *connections) logAuthFailure(ctx context.Context, id, address string, err error) {
	if ctx.Err() != nil {
		return // a timeout means that the peer is slow or frozen, not that its credentials are wrong
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, new(syscall.Errno)) {
		return // the peer has died or closed the connection; a rejection would have come with a TLS alert
	}
	if _, logged := c.authFailures.LoadOrStore(cmp.Or(id, address), true); !logged {
		c.logger.Warn(
			"cannot authenticate a node; check that all nodes have the same --secret-file and that their clocks agree",
			"id", id, "address", address, "error", err)
	}
}

// RoundTrip implements http.RoundTripper.
func (c *connections) RoundTrip(r *http.Request) (*http.Response, error) {
	if usesSmallPackets(r.Context()) {
		return c.small.RoundTrip(r)
	}
	return c.current.Load().RoundTrip(r)
}

// Renew makes all later requests use new connections, which authenticate with the current secrets.
// Existing connections are closed once their requests complete.
func (c *connections) Renew() {
	c.authFailures.Clear()
	// The old transport receives no more requests, so it also closes connections that become idle
	// later.
	c.current.Swap(c.newTransport()).CloseIdleConnections()
}

// CloseIdleConnections closes the pooled connections that are not in use.
func (c *connections) CloseIdleConnections() { c.current.Load().CloseIdleConnections() }
