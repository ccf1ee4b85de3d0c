package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

// dialTime limits the time for connecting, and then the time for the TLS handshake. A peer on the
// same network answers in milliseconds, and one that is gone should not delay a request for longer
// than a silent one does.
const dialTime = replication.DefaultSilence

// connections has the kept-alive connections to other nodes. With an identity they use TLS, and
// each leads to the one node for which it was made: the pool of net/http uses the host of a URL as
// key, so url includes the node id in the host. Otherwise a request for the previous node at an
// address could use the connection to its successor.
type connections struct {
	identity *secret.Identity // nil without a secret
	logger   hclog.Logger
	current  atomic.Pointer[http.Transport]
	small    *http.Transport // for requests in small packets, each with its own connection
	unproven sync.Map        // ids, or addresses, of nodes for which a failed proof was logged
}

func newConnections(identity *secret.Identity, logger hclog.Logger) *connections {
	if logger == nil {
		logger = hclog.NewNullLogger()
	}
	c := &connections{identity: identity, logger: logger}
	c.current.Store(c.newTransport())
	c.small = c.newTransport()
	c.small.DisableKeepAlives = true
	return c
}

var dialer = net.Dialer{Timeout: dialTime, KeepAlive: 15 * time.Second}

// smallSegment is a size of TCP segments that every IPv4 network delivers, see RFC 9293 section
// 3.7.1.
const smallSegment = 536

// smallPackets is the context key for requests that are sent, and answered, in small packets.
type smallPackets struct{}

func inSmallPackets(ctx context.Context) context.Context {
	return context.WithValue(ctx, smallPackets{}, true)
}

func areSmall(ctx context.Context) bool { return ctx.Value(smallPackets{}) != nil }

// dialTCP returns a connection that sends nothing after it is closed. By default the kernel
// continues to send buffered data for minutes. A write that was given up long ago could then arrive
// after the tombstone of a later deletion was dropped.
func dialTCP(ctx context.Context, network, address string) (net.Conn, error) {
	d := dialer
	if areSmall(ctx) { // net/http dials with the values of the request's context
		d.Control = func(_, _ string, conn syscall.RawConn) error { return limitSegments(conn, smallSegment) }
	}
	conn, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if err := conn.(*net.TCPConn).SetLinger(0); err != nil {
		_ = conn.Close() // nothing was sent on it
		return nil, err
	}
	return conn, nil
}

func (c *connections) newTransport() *http.Transport {
	return &http.Transport{
		// Proxy stays nil, because proxies in the environment are for external addresses.
		DialContext:         dialTCP,
		DialTLSContext:      func(ctx context.Context, _, host string) (net.Conn, error) { return c.dial(ctx, host) },
		MaxIdleConnsPerHost: 256, // the number of concurrent requests under load
		// Half of the server's timeout, so that this side closes idle connections, and no request
		// uses one that is just being closed.
		IdleConnTimeout:        web.IdleTime / 2,
		DisableCompression:     true,
		MaxResponseHeaderBytes: web.MaxHeader,
		ReadBufferSize:         16 << 10,
		WriteBufferSize:        16 << 10,
	}
}

// protected is a TLS connection that closes like one without TLS. crypto/tls sends an alert on
// Close, and waits for up to 5 s if the peer reads nothing.
type protected struct{ *tls.Conn }

// Close implements net.Conn.
func (p protected) Close() error { return p.NetConn().Close() }

// url returns the URL of path on node id at address.
func (c *connections) url(id, address, path string) *url.URL {
	if c.identity == nil {
		return &url.URL{Scheme: "http", Host: address, Path: path}
	}
	host, port, _ := net.SplitHostPort(address) // if it fails, so does dialing ""
	return &url.URL{Scheme: "https", Host: net.JoinHostPort(id+"."+host, port), Path: path}
}

// dial connects to the node that the host of a URL names, and verifies the identity of both sides.
func (c *connections) dial(ctx context.Context, host string) (net.Conn, error) {
	id, address, _ := strings.Cut(host, ".")
	if strings.HasPrefix(id, "[") { // an IPv6 host has brackets around all of it
		id = id[1:]
		address = "[" + address
	}
	tcp, err := dialTCP(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	conn := tls.Client(tcp, c.identity.Client(id))
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = tcp.Close() // nothing was sent on it
		if errors.Is(err, secret.ErrOtherNode) {
			return nil, fmt.Errorf("%w: %w", web.ErrMisdirected, err)
		}
		c.logUnproven(ctx, id, address, err)
		return nil, fmt.Errorf("authenticate as nodes of the same cluster: %w", err)
	}
	c.unproven.Delete(id)
	return protected{conn}, nil
}

// identifyNode returns the id of the node at address, after both sides have proven their identity.
func (c *connections) identifyNode(ctx context.Context, address string) (id string, err error) {
	conn, err := c.dial(ctx, "."+address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	state := conn.(protected).ConnectionState()
	return c.identity.Peer(&state)
}

// dialPeer connects to the node of a URL returned by url, as RoundTrip would.
func (c *connections) dialPeer(ctx context.Context, to *url.URL) (net.Conn, error) {
	if c.identity == nil {
		return dialTCP(ctx, "tcp", to.Host)
	}
	return c.dial(ctx, to.Host)
}

// logUnproven logs, once for each node, why it did not accept a connection although it answers.
func (c *connections) logUnproven(ctx context.Context, id, address string, err error) {
	if ctx.Err() != nil {
		return // the node is slow, for example frozen, which says nothing about its identity
	}
	if _, said := c.unproven.LoadOrStore(cmp.Or(id, address), true); !said {
		c.logger.Warn("cannot authenticate a node; check that all nodes have the same --secret-file and that their clocks agree",
			"id", id, "address", address, "error", err)
	}
}

// RoundTrip implements http.RoundTripper.
func (c *connections) RoundTrip(r *http.Request) (*http.Response, error) {
	if areSmall(r.Context()) {
		return c.small.RoundTrip(r)
	}
	return c.current.Load().RoundTrip(r)
}

// Renew makes all later requests use new connections. Existing ones are closed when their requests
// are answered.
func (c *connections) Renew() {
	c.unproven.Clear()
	// The old transport gets no more requests, so it keeps no idle connection.
	c.current.Swap(c.newTransport()).CloseIdleConnections()
}

// CloseIdleConnections closes the connections without a request.
func (c *connections) CloseIdleConnections() { c.current.Load().CloseIdleConnections() }
