package load

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"math/rand/v2"
	"net"
	"net/url"
	"time"

	"github.com/protocol7/snakes/node/sleep"
)

const (
	// bufferSize is large enough to read a 256 KiB response in a few calls.
	bufferSize = 32 << 10
	// maxBufferedBytes is the total size of in-flight values above which socket send buffers are
	// limited. The kernel would otherwise buffer every value while a server stalls, and throttle
	// all connections once it runs out of TCP memory (tcp_mem in tcp(7)).
	maxBufferedBytes = 256 << 20
	// failurePause avoids flooding servers that reject requests immediately.
	failurePause = 10 * time.Millisecond
	// drainTimeout is how long a stopped load waits for outstanding responses. A snakes node
	// responds within 5 s.
	drainTimeout = 6 * time.Second
)

// connection sends requests sequentially. It is not safe for concurrent use.
type connection struct {
	load   *Load
	rand   *rand.Rand
	next   func() uint64 // the number of the next key
	server int           // index of the server to connect to

	// The state of the current connection. conn is nil while disconnected.
	conn     net.Conn
	release  func() bool // unregisters the callback that applies drainTimeout
	reader   *bufio.Reader
	requests [Mix]request // by operation
}

func newConnection(l *Load, index int) *connection {
	c := &connection{load: l, server: index % len(l.servers), reader: bufio.NewReaderSize(nil, bufferSize)}
	c.rand = rand.New(rand.NewPCG(uint64(index), uint64(l.started.UnixNano())))
	c.next = l.cfg.Keys(c.rand)
	return c
}

// sendRequests sends requests until the load is complete or ctx is done. It reads the last response
// even after ctx is done, because an abandoned write could be applied after the caller's next one.
func (c *connection) sendRequests(ctx context.Context) {
	defer c.closeConnection()
	for {
		due, more := c.load.awaitTurn(ctx)
		if !more {
			return
		}
		number := c.next()
		for again := true; again; {
			err := c.doRequest(ctx, number)
			if ctx.Err() != nil {
				return // responses after the stop are not counted
			}
			c.load.recordResult(time.Since(due), err)
			if err != nil && sleep.For(ctx, failurePause) != nil {
				return
			}
			again = err != nil && c.load.cfg.Retry
		}
	}
}

// doRequest sends one request for the key with this number and reads the response.
func (c *connection) doRequest(ctx context.Context, number uint64) error {
	op := c.load.cfg.Op
	if op == Mix {
		op = Get
		if c.rand.IntN(20) == 0 {
			op = Put
		}
	}
	if c.conn == nil {
		if err := c.openConnection(ctx); err != nil {
			return err
		}
	}
	q := c.requests[op]
	putDigits(q.digits, number)
	err := c.conn.SetDeadline(time.Now().Add(c.load.cfg.Timeout))
	if ctx.Err() != nil {
		return ctx.Err() // SetDeadline may have overwritten the drain deadline
	}
	last := true
	if err == nil {
		last, err = c.roundTrip(q)
	}
	_, answered := err.(*statusError)
	switch {
	case err != nil && !answered:
		c.failOver()
	case last:
		c.closeConnection()
	}
	return err
}

// roundTrip sends q and reads the response; see readResponse.
func (c *connection) roundTrip(q request) (last bool, err error) {
	if _, err := c.conn.Write(q.bytes); err != nil {
		return true, err
	}
	if q.body != nil {
		h, err := readHead(c.reader)
		if err != nil {
			return true, err
		}
		if h.status >= 200 { // a final response instead of 100 Continue leaves the connection unusable
			_, err := readRest(c.reader, h)
			return true, err
		}
		if _, err := c.conn.Write(q.body); err != nil {
			return true, err
		}
	}
	return readResponse(c.reader)
}

// openConnection connects to the current server. If that fails, it advances to the next server.
func (c *connection) openConnection(ctx context.Context) error {
	server := c.load.servers[c.server]
	conn, err := c.load.cfg.Dial(ctx, server)
	if err != nil {
		c.failOver()
		return err
	}
	if tcp, ok := conn.(*net.TCPConn); ok && c.load.cfg.Connections*len(c.load.cfg.Value) > maxBufferedBytes {
		_ = tcp.SetWriteBuffer(bufferSize) // best effort
	}
	c.conn = conn
	c.release = context.AfterFunc(ctx, func() {
		// SetDeadline fails only if the connection is closed.
		_ = conn.SetDeadline(time.Now().Add(min(drainTimeout, c.load.cfg.Timeout)))
	})
	c.reader.Reset(conn)
	for op := range Mix {
		message := c.load.cfg.Format(op, KeyName(c.load.cfg.Prefix, 0), c.load.cfg.Value)
		c.requests[op] = newRequest(server, message, c.load.cfg.Prefix, c.load.cfg.Token)
	}
	return nil
}

func dialServer(ctx context.Context, server *url.URL, timeout time.Duration, trusted *x509.CertPool) (net.Conn, error) {
	address := server.Host
	if server.Port() == "" {
		address = net.JoinHostPort(server.Hostname(), server.Scheme) // the scheme is also a service name
	}
	dialer := &net.Dialer{Timeout: timeout}
	if server.Scheme == "https" {
		return (&tls.Dialer{NetDialer: dialer, Config: &tls.Config{RootCAs: trusted}}).DialContext(ctx, "tcp", address)
	}
	return dialer.DialContext(ctx, "tcp", address)
}

// failOver closes the connection and advances to the next server.
func (c *connection) failOver() {
	c.closeConnection()
	c.server = (c.server + 1) % len(c.load.servers)
}

func (c *connection) closeConnection() {
	if c.conn == nil {
		return
	}
	c.release()
	_ = c.conn.Close() // no response is outstanding
	c.conn = nil
}
