package peer

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/web"
)

// A pipeline is a connection between two nodes that carries one request after the other, and
// answers in any order. It spares each batch the cost of an HTTP request in net/http, which is
// several times that of the batch itself. It begins as an HTTP request that is upgraded (RFC 9110
// section 7.8). Then each side sends frames:
//
//	question   length (4) of the rest, tag (8), op, stamp of the client's roster, body
//	answer     length (4) of the rest, tag (8) of the question, status (2), body
//
// Op and stamp are text. Bodies and status are those of the equivalent HTTP request. Clients only
// use pipelines for the most frequent requests, see pipeFor. Frames are short: longer requests and
// answers go by HTTP, and so does everything that a pipeline has failed to deliver. An answer with
// statusAgain asks for that.
const (
	pipelineOp   = "pipeline"
	pipelineName = "snakes-pipeline" // the protocol to which a connection is upgraded
	// maxFrame is the maximal length, for future releases, too: a node that gets a longer frame
	// ends the pipeline. maxPiped is the maximal length of a request's body. Batches are shorter,
	// except for single calls.
	maxFrame = 1<<20 + 4<<10
	maxPiped = 1<<20 + 1<<10
	// statusAgain is the status of an answer without a body, because the body is too long for a
	// frame.
	statusAgain = 0
	// answerHead is the length of an answer before its body.
	answerHead = 4 + 8 + 2
	// maxStamp and maxOp are the maximal lengths of these texts.
	maxStamp, maxOp = 128, 16
	// lateAnswer is after how long an answer is late for a pipeline. That is just before it is late
	// for the batcher, so that the next batch uses another pipeline.
	lateAnswer = lateAfter - lateAfter/20
	// afterRefusal is for how long a node that has refused a pipeline, or sent an invalid answer,
	// only gets HTTP requests.
	afterRefusal = time.Second
)

// errNoPipeline is wrapped by errors after which the request may be sent by HTTP, because the
// pipeline will not answer it.
var errNoPipeline = errors.New("pipeline failed")

// errNoAnswer is errNoPipeline for a request that may have arrived.
var errNoAnswer = fmt.Errorf("%w before the response arrived", errNoPipeline)

// pipe has the current pipeline to one node for one kind of requests. The zero value has none.
type pipe struct {
	mu      sync.Mutex // guards the fields below
	current *pipeline  // may be nil
	without time.Time  // no attempt to open one before this time
}

// sendPiped sends a request on the current pipeline, or on a new one. If the error wraps
// errNoPipeline, an HTTP request may succeed. Other errors are those of connecting to the node, or
// that of ctx.
func (p *Client) sendPiped(ctx context.Context, pipe *pipe, r *request) (answer []byte, status int, err error) {
	if len(r.body) > maxPiped {
		return nil, 0, errNoPipeline
	}
	l, err := p.usablePipeline(ctx, pipe, r.id, r.address)
	if err != nil {
		return nil, 0, err
	}
	return l.ask(ctx, r.op, p.Roster.Stamp(), r.body)
}

// usablePipeline returns a pipeline that can take a request. It opens one if necessary, without
// waiting for other calls that do so.
func (p *Client) usablePipeline(ctx context.Context, pipe *pipe, id, address string) (*pipeline, error) {
	want := terms{address, p.Hello(), p.current.Load()}
	pipe.mu.Lock()
	l := pipe.current
	without := time.Now().Before(pipe.without)
	if l != nil && !l.isUsable(want) {
		l.retire()
		pipe.current = nil
		l = nil
	}
	pipe.mu.Unlock()
	switch {
	case l != nil:
		return l, nil
	case without:
		return nil, errNoPipeline
	}
	l, err := p.openPipeline(ctx, id, want)
	pipe.mu.Lock()
	defer pipe.mu.Unlock()
	if errors.Is(err, errNoPipeline) {
		pipe.without = time.Now().Add(afterRefusal)
	}
	if err != nil {
		return nil, err
	}
	if old := pipe.current; old != nil {
		old.retire()
	}
	pipe.current = l
	return l, nil
}

// openPipeline connects to node id and upgrades the connection.
func (p *Client) openPipeline(ctx context.Context, id string, want terms) (*pipeline, error) {
	request := p.newRequest(ctx, http.MethodGet, id, want.address, pipelineOp, nil)
	request.Header = request.Header.Clone()
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", pipelineName)
	conn, err := p.dialPeer(ctx, request.URL)
	if err != nil {
		return nil, err
	}
	// Until the connection is upgraded, only this goroutine uses it.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	source := &io.LimitedReader{R: conn, N: web.MaxHeader}
	reader := bufio.NewReaderSize(source, 16<<10)
	err = upgradeConn(conn, reader, request, id)
	if !stop() {
		err = ctx.Err() // whatever the result, the deadline has passed
	}
	if err != nil {
		_ = conn.Close() // nothing was sent on it
		return nil, err
	}
	source.N = math.MaxInt64
	l := &pipeline{terms: want, conn: conn, asked: make(map[uint64]pendingQuestion)}
	p.running.Go(func() { // Close waits for the batch of this call, and so for this goroutine, too
		defer context.AfterFunc(p.ctx, func() { l.closeWithError(errClosed) })()
		l.readAnswers(reader)
	})
	return l, nil
}

// upgradeConn sends request and reads the answer, which must be from node id.
func upgradeConn(conn net.Conn, reader *bufio.Reader, request *http.Request, id string) error {
	if err := request.Write(conn); err != nil {
		return fmt.Errorf("%w: %w", errNoPipeline, err)
	}
	response, err := http.ReadResponse(reader, request)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoPipeline, err)
	}
	if response.StatusCode != http.StatusSwitchingProtocols || response.Header.Get("Upgrade") != pipelineName {
		// The following HTTP request will show the reason.
		return fmt.Errorf("%w: status %d", errNoPipeline, response.StatusCode)
	}
	if err := sentBy(response, id); err != nil {
		return fmt.Errorf("%w: %w", errNoPipeline, err)
	}
	return nil
}

// terms are the conditions under which a pipeline was opened.
type terms struct {
	address string
	hello   membership.Hello
	// proof identifies the credentials with which nodes prove their identity. Renew replaces it.
	proof *http.Transport
}

// pipeline is the client's side of a pipeline. It is safe for concurrent use.
type pipeline struct {
	terms
	conn net.Conn

	writing sync.Mutex // held while a frame is written

	mu      sync.Mutex // guards the fields below
	asked   map[uint64]pendingQuestion
	last    uint64 // tag
	retired bool   // gets no more requests, and ends with the last answer
	err     error  // why it has ended, or nil
}

// pendingQuestion is a request without an answer yet.
type pendingQuestion struct {
	since  time.Time
	answer chan pipeReply // has space for the answer
}

type pipeReply struct {
	status int
	body   []byte
	err    error
}

// isUsable reports whether the pipeline can take another request: it is open, under the current
// terms, and no answer is late. If an answer is late, the connection may have died unnoticed.
func (l *pipeline) isUsable(now terms) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil || l.retired || l.terms != now {
		return false
	}
	for _, q := range l.asked {
		if time.Since(q.since) >= lateAnswer {
			return false
		}
	}
	return true
}

// retire ends the pipeline once all requests are answered.
func (l *pipeline) retire() {
	l.mu.Lock()
	l.retired = true
	idle := len(l.asked) == 0
	l.mu.Unlock()
	if idle {
		l.closeWithError(errNoPipeline)
	}
}

// frameBuffers has buffers for questions, which are needed only while the frame is written.
var frameBuffers = sync.Pool{New: func() any { return new([]byte) }}

// maxCopiedBody is the size up to which a body is copied into its frame, which saves a system call.
const maxCopiedBody = 64 << 10

// ask sends a request and waits for the answer. The deadline of ctx also limits the time for
// sending.
func (l *pipeline) ask(ctx context.Context, op, stamp string, body []byte) ([]byte, int, error) {
	q := pendingQuestion{time.Now(), make(chan pipeReply, 1)}
	tag, err := l.addQuestion(q)
	if err != nil {
		return nil, 0, err
	}
	buffer := frameBuffers.Get().(*[]byte)
	frame := binary.BigEndian.AppendUint64(append((*buffer)[:0], 0, 0, 0, 0), tag)
	frame = appendText(appendText(frame, op), stamp)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4+len(body)))
	if len(body) <= maxCopiedBody {
		frame = append(frame, body...)
		body = nil
	}
	l.writeFrame(ctx, frame, body)
	*buffer = frame
	frameBuffers.Put(buffer)
	select {
	case a := <-q.answer:
		if a.err == nil && a.status == statusAgain {
			a.err = errNoAnswer
		}
		return a.body, a.status, a.err
	case <-ctx.Done():
		l.removeQuestion(tag)
		// The request may never have arrived; net/http also closes the connection in this case.
		l.retire()
		return nil, 0, ctx.Err()
	}
}

func (l *pipeline) addQuestion(q pendingQuestion) (tag uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return 0, fmt.Errorf("%w: %w", errNoPipeline, l.err)
	}
	l.last++
	l.asked[l.last] = q
	return l.last, nil
}

// writeFrame sends a frame that consists of start and rest, or ends the pipeline. rest may be empty.
func (l *pipeline) writeFrame(ctx context.Context, start, rest []byte) {
	l.writing.Lock()
	defer l.writing.Unlock()
	deadline, _ := ctx.Deadline() // without one it is the zero time
	err := l.conn.SetWriteDeadline(deadline)
	if err == nil {
		_, err = l.conn.Write(start)
	}
	if err == nil && len(rest) > 0 {
		_, err = l.conn.Write(rest)
	}
	if err != nil {
		l.closeWithError(err) // before another frame follows an incomplete one
	}
}

// removeQuestion removes a request, and returns it if it was still pending.
func (l *pipeline) removeQuestion(tag uint64) (q pendingQuestion, asked bool) {
	l.mu.Lock()
	q, asked = l.asked[tag]
	delete(l.asked, tag)
	last := l.retired && len(l.asked) == 0
	l.mu.Unlock()
	if last {
		l.closeWithError(errNoPipeline)
	}
	return q, asked
}

// closeWithError ends the pipeline, and all pending requests with an error.
func (l *pipeline) closeWithError(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return
	}
	l.err = err
	_ = l.conn.Close() // which also ends readAnswers
	for _, q := range l.asked {
		q.answer <- pipeReply{err: fmt.Errorf("%w: %w", errNoAnswer, err)}
	}
	clear(l.asked)
}

// readAnswers delivers the answers until the connection ends.
func (l *pipeline) readAnswers(r *bufio.Reader) {
	for {
		head, err := r.Peek(answerHead)
		if err != nil {
			l.closeWithError(err)
			return
		}
		length := binary.BigEndian.Uint32(head)
		tag := binary.BigEndian.Uint64(head[4:])
		status := binary.BigEndian.Uint16(head[12:])
		if length < answerHead-4 || length > maxFrame {
			l.closeWithError(fmt.Errorf("%w: response of %d bytes", web.ErrBadMessage, length))
			return
		}
		_, _ = r.Discard(answerHead) // cannot fail after Peek
		body := make([]byte, length-(answerHead-4))
		if _, err := io.ReadFull(r, body); err != nil {
			l.closeWithError(err)
			return
		}
		if q, asked := l.removeQuestion(tag); asked {
			q.answer <- pipeReply{status: int(status), body: body}
		}
	}
}
