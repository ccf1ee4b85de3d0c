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
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/web"
)

// pipelineWidth is how many requests of a pipeline are handled at the same time; others wait in the
// connection. Clients have fewer in progress.
const pipelineWidth = 64

// pipelines has the pipelines that a Server answers. It is safe for concurrent use.
type pipelines struct {
	mu      sync.Mutex // guards the fields below, and running against Add after Wait
	ending  bool
	conns   map[net.Conn]struct{}
	running sync.WaitGroup
}

// addConn adds a pipeline. It returns false after End or Close.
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

// awaitUntil sets the deadline for the next read. After End it returns the same error as an
// interrupted read.
func (p *pipelines) awaitUntil(conn net.Conn, t time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ending {
		return os.ErrDeadlineExceeded
	}
	return conn.SetReadDeadline(t)
}

// End lets each pipeline finish the requests that it has read, and accepts no others. The clients
// send the remaining ones by HTTP.
func (p *pipelines) End() {
	p.endAll(func(conn net.Conn) error { return conn.SetReadDeadline(time.Unix(1, 0)) })
}

// Close closes all pipelines at once.
func (p *pipelines) Close() { p.endAll(net.Conn.Close) }

func (p *pipelines) endAll(end func(net.Conn) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ending = true
	for conn := range p.conns {
		_ = end(conn) // fails if the connection is closed, as its handler does in the end
	}
}

// Await returns when all pipelines have ended, or when ctx does. In that case a goroutine remains
// until they have.
func (p *pipelines) Await(ctx context.Context) error {
	ended := make(chan struct{})
	go func() { p.running.Wait(); close(ended) }()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// servePipeline handles a request by upgrading its connection. Then it answers the requests that
// the other node sends on it until either side closes it.
func (a *Server) servePipeline(w *web.Response, r *http.Request) error {
	from, known, err := a.admitPeer(w, r, false)
	if err != nil || !known {
		return err
	}
	if !strings.EqualFold(r.Header.Get("Connection"), "Upgrade") || r.Header.Get("Upgrade") != pipelineName {
		return web.Errorf(web.ErrBadHeader, "This path requires the headers Connection: Upgrade and Upgrade: %s.", pipelineName)
	}
	conn, buffered, err := w.Hijack()
	if err != nil {
		return web.Errorf(web.ErrUnsupported, "This connection cannot be upgraded.")
	}
	defer conn.Close()
	if !a.pipelines.addConn(conn) {
		return nil
	}
	defer a.pipelines.removeConn(conn)
	head := "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " + pipelineName +
		"\r\nContent-Type: " + peerType + "\r\n" + headerProtocol + ": " + protocol + "\r\n" + headerFrom + ": " + a.Self + "\r\n\r\n"
	if _, err := io.WriteString(conn, head); err != nil {
		return nil //nolint:nilerr // the other node is gone
	}
	observe := func(op string, status int, took time.Duration) hclog.Level {
		return w.Observe(http.MethodPost, web.PeerPath+op, status, took)
	}
	p := &servedPipeline{Server: a, observe: observe, conn: conn, r: r, from: from}
	p.serve(buffered.Reader)
	return nil
}

// servedPipeline is the server's side of a pipeline.
type servedPipeline struct {
	*Server
	// Counts a request, and returns the level for its log line.
	observe func(op string, status int, took time.Duration) hclog.Level
	conn    net.Conn
	r       *http.Request // the request that was upgraded
	from    membership.Hello

	writing sync.Mutex // held while an answer is written
}

// serve answers requests until the client closes the connection, breaks the protocol, or is no
// longer admitted.
func (p *servedPipeline) serve(reader *bufio.Reader) {
	var answering sync.WaitGroup
	defer answering.Wait()
	// To a few goroutines, because growing the stack of a new one takes longer than many answers.
	questions := make(chan question)
	defer close(questions)
	for width := 0; ; {
		q, err := p.readQuestion(reader)
		if err != nil {
			switch {
			case errors.Is(err, web.ErrBadMessage):
				p.Log.Warn("pipeline from another node closed", "node", p.from.ID, "error", err)
			case !errors.Is(err, os.ErrDeadlineExceeded):
				// The client is gone, and answers may take as long as a disk hangs.
				_ = p.conn.Close()
			}
			return
		}
		// Check this for each request, because the client's secret may have been revoked, or the
		// client removed.
		if p.PeerOf != nil {
			if id, err := p.PeerOf(p.r.TLS); err != nil || id != p.from.ID {
				p.Between.Release(q.held)
				return
			}
		}
		select {
		case questions <- q:
			continue
		default: // all goroutines are busy
		}
		if width < pipelineWidth {
			width++
			answering.Go(func() {
				for q := range questions {
					p.answerQuestion(q)
				}
			})
		}
		questions <- q
	}
}

// question is a request on a pipeline. The goroutine that answers it owns its body.
type question struct {
	tag       uint64
	op, stamp string
	body      []byte
	held      int64 // memory taken from Between
	err       error // set instead of body if there was not enough memory
}

// readQuestion reads the next request.
func (p *servedPipeline) readQuestion(r *bufio.Reader) (q question, err error) {
	if r.Buffered() < 4+8 {
		if err := p.pipelines.awaitUntil(p.conn, time.Now().Add(web.IdleTime)); err != nil {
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
		return q, web.Errorf(web.ErrBadMessage, "request of %d bytes", length)
	}
	if int64(r.Buffered()) < length {
		if err := p.pipelines.awaitUntil(p.conn, time.Now().Add(web.ProgressTime)); err != nil {
			return q, err
		}
	}
	if length > web.SmallBody {
		if q.err = p.Between.Acquire(p.r.Context(), length); q.err != nil {
			head, err := r.Peek(2 + maxOp + 2 + maxStamp)
			if err == nil {
				q.decode(head)
				_, err = r.Discard(int(length))
			}
			return q, err
		}
		q.held = length
	}
	body := make([]byte, length)
	if _, err := io.ReadFull(r, body); err != nil {
		p.Between.Release(q.held)
		return q, err
	}
	if err = q.decode(body); err != nil {
		p.Between.Release(q.held)
	}
	return q, err
}

// decode reads a frame, or the beginning of one, after its tag.
func (q *question) decode(frame []byte) error {
	c := codec{data: frame}
	codeText(&c, &q.op, maxOp)
	codeText(&c, &q.stamp, maxStamp)
	q.body = c.data
	return c.err
}

// answerQuestion handles a request and sends the answer.
func (p *servedPipeline) answerQuestion(q question) {
	defer p.Between.Release(q.held)
	began := time.Now()
	status, body, err := p.handleQuestion(q)
	took := time.Since(began)
	if level := p.observe(q.op, status, took); level != hclog.NoLevel {
		p.Log.Log(level, "request", "op", q.op, "from", p.from.ID, "status", status, "duration", took, "error", err)
	}
	if len(body) > maxFrame-(answerHead-4) {
		status = statusAgain
		body = nil
	}
	frame := make([]byte, answerHead, answerHead+len(body))
	binary.BigEndian.PutUint32(frame, uint32(answerHead-4+len(body)))
	binary.BigEndian.PutUint64(frame[4:], q.tag)
	binary.BigEndian.PutUint16(frame[12:], uint16(status))
	p.writing.Lock()
	defer p.writing.Unlock()
	if _, err := p.conn.Write(append(frame, body...)); err != nil {
		_ = p.conn.Close() // because a part of the answer may have been sent
	}
}

// handleQuestion handles a request and returns the status and the body of the answer.
func (p *servedPipeline) handleQuestion(q question) (status int, body []byte, err error) {
	defer func() {
		if panicked := recover(); panicked != nil {
			p.Log.Error("panic in handler", "panic", panicked, "op", q.op, "stack", string(debug.Stack()))
			status, body, err = http.StatusInternalServerError, encodeError(web.ErrInternal, nil), web.ErrInternal
		}
	}()
	ctx := p.r.Context()
	if err := p.Roster.Admit(ctx, p.from); err != nil {
		return web.Status(err), encodeError(err, nil), err
	}
	h, known := p.handlers[q.op]
	// Others have answers for which memory must be reserved first.
	known = known && (q.op == opWrite.op || q.op == opLookup.op || q.op == opFence.op)
	if err = q.err; err == nil && !known {
		err = web.Errorf(web.ErrBadMessage, "unknown operation %.16q", q.op)
	}
	if err == nil {
		body, err = h.answer(ctx, p.from, q.body)
	}
	if err != nil {
		return web.Status(err), encodeError(err, p.rosterUpdate(q.stamp)), err
	}
	return http.StatusOK, appendText(body, p.rosterUpdate(q.stamp)), nil
}
