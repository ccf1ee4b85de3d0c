package redisimport

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
)

// smallReply limits the replies that contain no values.
var smallReply = redis.Limit{Item: 1 << 20, Total: 1 << 20}

// dialTimeout limits the time to connect, including the TLS handshake.
const dialTimeout = 5 * time.Second

// conn is a connection that speaks RESP2. It is not safe for concurrent use.
type conn struct {
	socket net.Conn
	in     *redis.Reader
	out    *bufio.Writer
	stop   func() bool // detaches the connection from its context
}

// idleConn fails a read or write that makes no progress for timeout.
type idleConn struct {
	net.Conn
	timeout time.Duration // 0 means no limit
}

// Read implements io.Reader.
func (c idleConn) Read(p []byte) (int, error) {
	c.extendDeadline()
	return c.Conn.Read(p)
}

// Write implements io.Writer.
func (c idleConn) Write(p []byte) (int, error) {
	c.extendDeadline()
	return c.Conn.Write(p)
}

func (c idleConn) extendDeadline() {
	if c.timeout > 0 {
		_ = c.SetDeadline(time.Now().Add(c.timeout)) // the read or write reports a closed connection
	}
}

// dial connects to e and authenticates. The connection is closed when ctx is cancelled.
func dial(ctx context.Context, e Endpoint, timeout time.Duration) (*conn, error) {
	dialer := &net.Dialer{Timeout: dialTimeout}
	connect := dialer.DialContext
	if e.Dial != nil {
		connect = e.Dial
	} else if e.TLS != nil {
		connect = (&tls.Dialer{NetDialer: dialer, Config: e.TLS}).DialContext
	}
	socket, err := connect(ctx, "tcp", e.Address)
	if err != nil {
		return nil, err
	}
	idle := idleConn{socket, timeout}
	c := &conn{
		socket: socket,
		in:     redis.NewReader(bufio.NewReaderSize(idle, 16<<10)),
		out:    bufio.NewWriterSize(idle, 16<<10),
	}
	c.stop = context.AfterFunc(ctx, func() { _ = socket.Close() }) // the pending read reports the error
	if err := c.authenticate(e); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *conn) authenticate(e Endpoint) (err error) {
	switch {
	case e.User != "":
		_, err = c.do("AUTH", e.User, e.Password)
	case e.Password != "":
		_, err = c.do("AUTH", e.Password)
	}
	rejection, isRejected := errors.AsType[redis.ServerError](err)
	// The text of the reply is not reported, because "unknown command" quotes the arguments.
	switch {
	case !isRejected:
		return err
	case rejection.Contains("without any password configured"), rejection.Contains("no password is set"):
		return redis.ServerError("ERR the server requires no password; remove it")
	case rejection.Contains("max number of clients"):
		return redis.ServerError("ERR max number of clients reached")
	case rejection.Contains("TLS"):
		return redis.ServerError("DENIED the server requires TLS")
	case rejection.Code() == "DENIED":
		return redis.ServerError("DENIED the server runs in protected mode, and accepts only local connections")
	case rejection.Code() == "LOADING":
		return redis.ServerError("LOADING the server is starting or shutting down")
	}
	return redis.ServerError("WRONGPASS the server rejected the credentials")
}

func (c *conn) close() {
	c.stop()
	_ = c.socket.Close() // every reply that matters has been read
}

// send buffers a command. The next call of receive sends it, and reports any error.
func (c *conn) send(args ...string) {
	// The arguments are written one by one, so that a large value is not copied first.
	c.writeHeader('*', len(args))
	for _, arg := range args {
		c.writeHeader('$', len(arg))
		_, _ = c.out.WriteString(arg)
		_, _ = c.out.WriteString("\r\n")
	}
}

func (c *conn) writeHeader(marker byte, length int) {
	header := append(c.out.AvailableBuffer(), marker)
	header = strconv.AppendInt(header, int64(length), 10)
	_, _ = c.out.Write(append(header, "\r\n"...))
}

// receive sends the buffered commands and returns the next reply, as [redis.Reader.ReadStrings]
// does.
func (c *conn) receive(limit redis.Limit) ([]string, error) {
	if err := c.out.Flush(); err != nil {
		return nil, err
	}
	return c.in.ReadStrings(limit)
}

// do sends a command and returns its reply, which must be small.
func (c *conn) do(args ...string) ([]string, error) {
	c.send(args...)
	return c.receive(smallReply)
}

// scan sends a command such as SCAN or HSCAN, and returns the next cursor and the items of the page.
func (c *conn) scan(limit redis.Limit, args ...string) (next string, items []string, _ error) {
	c.send(args...)
	reply, err := c.receive(limit)
	if err != nil || len(reply) == 0 {
		return "", nil, cmp.Or(err, redis.ErrProtocol)
	}
	return reply[0], reply[1:], nil
}

// receiveText returns the next reply, which must be a single small item.
func (c *conn) receiveText() (string, error) {
	items, err := c.receive(smallReply)
	if err != nil {
		return "", err
	}
	if len(items) != 1 {
		return "", fmt.Errorf("%w: expected one item, not %d", redis.ErrProtocol, len(items))
	}
	return items[0], nil
}

// receiveInt returns the next reply, which must be an integer.
func (c *conn) receiveInt() (int64, error) {
	text, err := c.receiveText()
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: expected an integer", redis.ErrProtocol)
	}
	return n, nil
}
