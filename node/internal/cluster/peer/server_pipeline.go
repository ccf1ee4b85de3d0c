package peer

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
)

// pipelineWidth is the maximum number of requests that are handled concurrently on one pipeline.
// Further requests wait in the socket buffer. A Client stays below this limit.
const pipelineWidth = 64

// pipelines tracks a Server's open pipelines for shutdown, because net/http does not track hijacked
// connections. It is safe for concurrent use.
type pipelines struct {
	mu      sync.Mutex // guards the fields below, and prevents running.Add after running.Wait
	ending  bool
	conns   map[net.Conn]struct{}
	running sync.WaitGroup
}

// addConn registers a pipeline. It returns false after Disconnect or Close.
func (p *pipelines) addConn(conn net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ending {
		return false
	}
	p.conns[conn] = struct{}{}
	p.running.Add(1)
	return true
}

func (p *pipelines) removeConn(conn net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, conn)
	p.running.Done()
}

// setReadDeadline sets the deadline for the next read. After Disconnect, it keeps the expired
// deadline and returns the error of an interrupted read.
func (p *pipelines) setReadDeadline(conn net.Conn, t time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ending {
		return os.ErrDeadlineExceeded
	}
	return conn.SetReadDeadline(t)
}

// Disconnect starts a graceful shutdown. Each pipeline finishes the requests that it has already
// read and then closes. Clients resend the remaining requests over HTTP.
func (p *pipelines) Disconnect() {
	p.endAll(func(conn net.Conn) error { return conn.SetReadDeadline(time.Unix(1, 0)) })
}

// Close closes all pipelines immediately.
func (p *pipelines) Close() { p.endAll(net.Conn.Close) }

func (p *pipelines) endAll(end func(net.Conn) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ending = true
	for conn := range p.conns {
		_ = end(conn) // fails only if the connection is already closed
	}
}

// Await waits until all pipelines have closed or ctx is done. In the latter case, it leaves behind
// a goroutine that exits when the pipelines have closed.
func (p *pipelines) Await(ctx context.Context) error {
	ended := make(chan struct{})
	go func() {
		p.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// servePipeline upgrades the connection to a pipeline and serves it until either side closes it.
func (s *Server) servePipeline(w Response, r *http.Request) error {
	from, admitted, err := s.admitPeer(w, r, false)
	if err != nil || !admitted {
		return err
	}
	if !strings.EqualFold(r.Header.Get("Connection"), "Upgrade") || r.Header.Get("Upgrade") != pipelineName {
		return errkind.Errorf(errkind.ErrBadHeader,
			"This path requires the headers Connection: Upgrade and Upgrade: %s.", pipelineName)
	}
	conn, buffered, err := w.Hijack()
	if err != nil {
		return errkind.Errorf(errkind.ErrUnsupported, "This connection cannot be upgraded.")
	}
	defer conn.Close()
	if !s.pipelines.addConn(conn) {
		return nil
	}
	defer s.pipelines.removeConn(conn)
	head := "HTTP/1.1 101 Switching Protocols\r\n" +
		"Connection: Upgrade\r\n" +
		"Upgrade: " + pipelineName + "\r\n" +
		"Content-Type: " + peerType + "\r\n" +
		headerProtocol + ": " + protocol + "\r\n" +
		headerFrom + ": " + s.Self + "\r\n\r\n"
	if _, err := io.WriteString(conn, head); err != nil {
		return nil //nolint:nilerr // the other node is gone
	}
	observe := func(op string, status int, took time.Duration) hclog.Level {
		return w.Observe(http.MethodPost, wire.PeerPath+op, status, took)
	}
	p := &servedPipeline{Server: s, observe: observe, conn: conn, r: r, from: from}
	p.serve(buffered.Reader)
	return nil
}

// servedPipeline is the server's side of a pipeline.
type servedPipeline struct {
	*Server
	// observe records a request in the metrics and returns the level for its log line.
	observe func(op string, status int, took time.Duration) hclog.Level
	conn    net.Conn
	r       *http.Request // the request that was upgraded
	from    membership.Hello

	writing sync.Mutex // held while a response is written
}

// serve handles requests until the client closes the connection, violates the protocol or fails
// authentication, or the server shuts down.
func (p *servedPipeline) serve(reader *bufio.Reader) {
	var workers sync.WaitGroup
	defer workers.Wait()
	// Workers are started on demand and reused, because growing the stack of a new goroutine costs
	// more than handling a typical request.
	requests := make(chan requestFrame)
	defer close(requests)
	width := 0
	for {
		q, err := p.readRequest(reader)
		if err != nil {
			switch {
			case errors.Is(err, errkind.ErrBadMessage):
				p.Log.Warn("pipeline from another node closed", "node", p.from.ID, "error", err)
			case !errors.Is(err, os.ErrDeadlineExceeded):
				// The client is gone. Close now, because the workers may be stuck on a hung disk.
				_ = p.conn.Close()
			}
			return
		}
		// Authenticate every request, because the client's secret may have been revoked since the
		// handshake. handleRequest checks whether the client has been removed.
		if p.PeerOf != nil {
			if id, err := p.PeerOf(p.r.TLS); err != nil || id != p.from.ID {
				p.BodyMemory.Release(q.reserved)
				return
			}
		}
		select {
		case requests <- q:
			continue
		default: // all workers are busy
		}
		if width < pipelineWidth {
			width++
			workers.Go(func() {
				for q := range requests {
					p.serveRequest(q)
				}
			})
		}
		requests <- q
	}
}

// requestFrame is a request that was read from a pipeline. The worker that handles it owns its body
// and releases its memory.
type requestFrame struct {
	tag       uint64
	op, stamp string
	body      []byte
	reserved  int64 // bytes acquired from BodyMemory
	err       error // set if there was no memory for the body, which was then discarded
}

// readRequest reads the next request. It updates the read deadline only if it has to wait for data.
func (p *servedPipeline) readRequest(r *bufio.Reader) (q requestFrame, err error) {
	if r.Buffered() < 4+8 {
		if err := p.pipelines.setReadDeadline(p.conn, time.Now().Add(wire.PeerIdleTime)); err != nil {
			return q, err
		}
	}
	var head [4 + 8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return q, err
	}
	q.tag = binary.BigEndian.Uint64(head[4:])
	length := int64(binary.BigEndian.Uint32(head[:])) - 8
	if length < 0 || length > maxFrame {
		return q, errkind.Errorf(errkind.ErrBadMessage, "request of %d bytes", length)
	}
	if int64(r.Buffered()) < length {
		if err := p.pipelines.setReadDeadline(p.conn, time.Now().Add(clientconn.ProgressTime)); err != nil {
			return q, err
		}
	}
	if length > backpressure.SmallBody {
		q.err = p.BodyMemory.Acquire(p.r.Context(), length)
		if q.err != nil {
			// Decode only the op and the stamp, which the error response needs.
			head, err := r.Peek(2 + maxOp + 2 + maxStamp)
			if err == nil {
				q.decode(head)
				_, err = r.Discard(int(length))
			}
			return q, err
		}
		q.reserved = length
	}
	body := make([]byte, length)
	source := transfer{peer: p.from.ID, size: length, origin: p.from.Origin}.track(r, p.Transfers)
	if _, err := io.ReadFull(source, body); err != nil {
		p.BodyMemory.Release(q.reserved)
		return q, err
	}
	if err = q.decode(body); err != nil {
		p.BodyMemory.Release(q.reserved)
	}
	return q, err
}

// decode parses the part of a frame that follows the tag. The body may be truncated.
func (q *requestFrame) decode(frame []byte) error {
	c := codec{data: frame}
	codeText(&c, &q.op, maxOp)
	codeText(&c, &q.stamp, maxStamp)
	q.body = c.data
	return c.err
}

// serveRequest handles a request and writes the response frame.
func (p *servedPipeline) serveRequest(q requestFrame) {
	defer p.BodyMemory.Release(q.reserved)
	began := time.Now()
	status, body, err := p.handleRequest(q)
	took := time.Since(began)
	if level := p.observe(q.op, status, took); level != hclog.NoLevel {
		p.Log.Log(level, "request", "op", q.op, "from", p.from.ID, "status", status, "duration", took, "error", err)
	}
	if len(body) > maxFrame-(responseHeaderSize-4) {
		status = statusUseHTTP
		body = nil
	}
	frame := make([]byte, responseHeaderSize, responseHeaderSize+len(body))
	binary.BigEndian.PutUint32(frame, uint32(responseHeaderSize-4+len(body)))
	binary.BigEndian.PutUint64(frame[4:], q.tag)
	binary.BigEndian.PutUint16(frame[12:], uint16(status))
	p.writing.Lock()
	defer p.writing.Unlock()
	if _, err := p.conn.Write(append(frame, body...)); err != nil {
		_ = p.conn.Close() // a partial frame may have been sent
	}
}

// handleRequest executes a request and returns the status and body of the response.
func (p *servedPipeline) handleRequest(q requestFrame) (status int, body []byte, err error) {
	defer func() {
		if panicked := recover(); panicked != nil {
			p.Log.Error("panic in handler", "panic", panicked, "op", q.op, "stack", string(debug.Stack()))
			if p.OnPanic != nil {
				p.OnPanic()
			}
			status = http.StatusInternalServerError
			body = encodeError(errkind.ErrInternal, nil)
			err = errkind.ErrInternal
		}
	}()
	ctx := p.r.Context()
	if err := p.Roster.Admit(ctx, p.from); err != nil {
		return errkind.HTTPStatus(err), encodeError(err, nil), err
	}
	h, known := p.handlers[q.op]
	// Only these ops may use a pipeline. The responses of the others need a memory reservation.
	piped := []string{
		opWrite.op, opRenew.op, opRefer.op, opLookup.op, opPromise.op, opPublish.op, opForward.op, opMatch.op,
	}
	known = known && slices.Contains(piped, q.op)
	err = q.err
	if err == nil && !known {
		err = errkind.Errorf(errkind.ErrBadMessage, "unknown operation %.16q", q.op)
	}
	if err == nil {
		body, err = h.respond(ctx, p.from, q.body)
	}
	if err != nil {
		return errkind.HTTPStatus(err), encodeError(err, p.rosterUpdate(q.stamp)), err
	}
	return http.StatusOK, appendText(body, p.rosterUpdate(q.stamp)), nil
}
