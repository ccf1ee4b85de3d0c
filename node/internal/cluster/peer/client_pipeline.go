package peer

import (
	"bufio"
	"bytes"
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
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/replication"
)

// A pipeline is a connection between two nodes on which the client sends requests without waiting
// for earlier responses, and the server responds in any order. It avoids the per-request overhead
// of net/http, which costs several times as much as handling the batch itself. A pipeline starts as
// an HTTP upgrade request (RFC 9110, section 7.8). After that, both sides send frames (sizes in
// bytes):
//
//	request    length of the rest (4), tag (8), op, client's roster stamp, body
//	response   length of the rest (4), tag of the request (8), status (2), body
//
// Integers are big-endian, and op and stamp are length-prefixed strings. The bodies and the status
// are the same as over HTTP. Only writes, lookups, promises, lists, published messages and forwarded
// transactions use pipelines; see slotFor. A request falls back to HTTP if the request or its
// response is too large for a frame, or if the pipeline fails.
const (
	pipelineOp   = "pipeline"
	pipelineName = "snakes-pipeline" // the value of the Upgrade header
	// maxFrame is the maximum frame length. Future releases must not exceed it, because a node
	// closes a pipeline on which it receives a longer frame.
	maxFrame = 1<<20 + 4<<10
	// maxPipedBody is the maximum length of a request body in a frame. Only a batch that consists
	// of a single large call exceeds it.
	maxPipedBody = 1<<20 + 1<<10
	// statusUseHTTP is sent instead of a response that is too large for a frame. The client then
	// repeats the request over HTTP.
	statusUseHTTP = 0
	// responseHeaderSize is the length of a response frame without its body.
	responseHeaderSize = 4 + 8 + 2
	// maxStamp and maxOp are the maximum lengths of the strings in a request frame.
	maxStamp = 128
	maxOp    = 16
	// pipelineLateAfter is how long a request may be pending before its pipeline is replaced. It is
	// slightly shorter than overdueAfter, so that the batch that follows an overdue one uses a new
	// connection.
	pipelineLateAfter = overdueAfter - overdueAfter/20
	// upgradeBackoff is how long a peer gets only HTTP requests after a failed upgrade.
	upgradeBackoff = time.Second
)

// errNoPipeline means that the pipeline will not deliver a response, and that the request should be
// sent over HTTP.
var errNoPipeline = errors.New("pipeline failed")

// errNoResponse wraps errNoPipeline for a request that may have reached the peer.
var errNoResponse = fmt.Errorf("%w before the response arrived", errNoPipeline)

// pipelineSlot holds the current pipeline to one peer for one class of requests. The zero value
// is an empty slot.
type pipelineSlot struct {
	// opensInBackground is set for requests that are too rare to keep a pipeline open. They use HTTP until it is
	// ready, instead of waiting two round trips for it.
	opensInBackground bool

	mu      sync.Mutex // guards the fields below
	current *pipeline  // may be nil
	retryAt time.Time  // no pipeline is opened before this time
}

// sendPiped sends a request on the slot's pipeline, opening one if necessary. If the error wraps
// errNoPipeline, the caller should fall back to HTTP. Any other error comes from dialing or from
// ctx.
func (p *Client) sendPiped(
	ctx context.Context, slot *pipelineSlot, r *rawRequest,
) (resp []byte, status int, err error) {
	if len(r.body) > maxPipedBody {
		return nil, 0, errNoPipeline
	}
	l, err := p.usablePipeline(ctx, slot, r.id, r.address)
	if err != nil {
		return nil, 0, err
	}
	return l.roundTrip(ctx, r.op, p.Roster.Stamp(), r.body)
}

// usablePipeline returns the slot's pipeline, or opens a new one if it is missing or unusable.
// Concurrent callers dial independently, and all use the pipeline of the first one to finish.
func (p *Client) usablePipeline(ctx context.Context, slot *pipelineSlot, id, address string) (*pipeline, error) {
	want := pipelineParams{address, p.Hello(), p.current.Load()}
	slot.mu.Lock()
	l := slot.current
	backingOff := time.Now().Before(slot.retryAt)
	if l != nil && !l.isUsable(want) {
		l.retire()
		slot.current = nil
		l = nil
	}
	if l == nil && !backingOff && slot.opensInBackground {
		slot.retryAt = time.Now().Add(upgradeBackoff)
	}
	slot.mu.Unlock()
	switch {
	case l != nil:
		return l, nil
	case backingOff:
		return nil, errNoPipeline
	case slot.opensInBackground:
		p.running.Go(func() { // the caller holds a count of p.running
			ctx, cancel := p.batchContext(0)
			defer cancel()
			_, _ = p.fillSlot(ctx, slot, id, want) // the request over HTTP reports any problem with the peer
		})
		return nil, errNoPipeline
	}
	return p.fillSlot(ctx, slot, id, want)
}

// fillSlot opens a pipeline for the slot, and returns the one that the slot has afterwards.
func (p *Client) fillSlot(ctx context.Context, slot *pipelineSlot, id string, want pipelineParams) (*pipeline, error) {
	l, err := p.openPipeline(ctx, id, want)
	slot.mu.Lock()
	defer slot.mu.Unlock()
	if errors.Is(err, errNoPipeline) {
		slot.retryAt = time.Now().Add(upgradeBackoff)
	}
	if err != nil {
		return nil, err
	}
	if other := slot.current; other != nil {
		if other.isUsable(want) {
			l.retire()
			return other, nil
		}
		other.retire()
	}
	slot.current = l
	return l, nil
}

// openPipeline connects to node id and upgrades the connection.
func (p *Client) openPipeline(ctx context.Context, id string, want pipelineParams) (*pipeline, error) {
	request := p.newRequest(ctx, http.MethodGet, id, want.address, pipelineOp, nil)
	request.Header = request.Header.Clone()
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", pipelineName)
	conn, err := p.dialPeer(ctx, request.URL)
	if err != nil {
		return nil, err
	}
	// Interrupt the upgrade if ctx is done. No other goroutine uses the connection yet.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	source := &io.LimitedReader{R: conn, N: wire.MaxHeader}
	reader := bufio.NewReaderSize(source, 16<<10)
	err = upgradeConn(conn, reader, request, id)
	if !stop() {
		err = ctx.Err() // the deadline is set, so the connection is unusable even if the upgrade succeeded
	}
	if err != nil {
		_ = conn.Close() // nothing was sent on it
		return nil, err
	}
	source.N = math.MaxInt64
	l := &pipeline{
		pipelineParams: want, conn: conn, peer: id, transfers: p.Transfers, pending: make(map[uint64]pendingRequest),
	}
	// The batch that is being sent holds a count of p.running, so this cannot race with Close.
	p.running.Go(func() {
		stop := context.AfterFunc(p.ctx, func() { l.closeWithError(errClosed) })
		defer stop()
		l.readResponses(reader)
	})
	return l, nil
}

// upgradeConn sends the upgrade request and checks that node id accepts it.
func upgradeConn(conn net.Conn, reader *bufio.Reader, request *http.Request, id string) error {
	if err := request.Write(conn); err != nil {
		return fmt.Errorf("%w: %w", errNoPipeline, err)
	}
	response, err := http.ReadResponse(reader, request)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoPipeline, err)
	}
	if response.StatusCode != http.StatusSwitchingProtocols || response.Header.Get("Upgrade") != pipelineName {
		// The HTTP fallback will report the reason.
		return fmt.Errorf("%w: status %d", errNoPipeline, response.StatusCode)
	}
	if err := checkResponder(response, id); err != nil {
		return fmt.Errorf("%w: %w", errNoPipeline, err)
	}
	return nil
}

// pipelineParams are the parameters with which a pipeline was opened. They are sent or checked only
// during the upgrade, so the pipeline must be replaced when one of them changes.
type pipelineParams struct {
	address string
	hello   membership.Hello
	// transport identifies the credentials in use, because Renew replaces it when secrets change.
	transport *http.Transport
}

// pipeline is the client's side of a pipeline. It is safe for concurrent use.
type pipeline struct {
	pipelineParams
	conn      net.Conn
	peer      string
	transfers *replication.Transfers

	writing sync.Mutex // held while a frame is written

	mu      sync.Mutex // guards the fields below
	pending map[uint64]pendingRequest
	last    uint64 // the most recently assigned tag
	retired bool   // takes no new requests, and closes after the last response
	err     error  // why the pipeline was closed; nil while it is open
}

// pendingRequest is a request that is waiting for its response.
type pendingRequest struct {
	since time.Time
	resp  chan pipeReply // buffered, so that delivery never blocks
}

type pipeReply struct {
	status int
	body   []byte
	err    error
}

// isUsable reports whether the pipeline is open, has the wanted parameters, and has no overdue
// response. An overdue response may mean that the connection has died silently.
func (l *pipeline) isUsable(want pipelineParams) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil || l.retired || l.pipelineParams != want {
		return false
	}
	for _, q := range l.pending {
		if time.Since(q.since) >= pipelineLateAfter {
			return false
		}
	}
	return true
}

// retire closes the pipeline as soon as it has no pending requests.
func (l *pipeline) retire() {
	l.mu.Lock()
	l.retired = true
	idle := len(l.pending) == 0
	l.mu.Unlock()
	if idle {
		l.closeWithError(errNoPipeline)
	}
}

// frameBuffers pools the buffers in which request frames are assembled.
var frameBuffers = sync.Pool{New: func() any { return new([]byte) }}

// maxCopiedBody is the largest body that is copied into the frame buffer to save a system call.
const maxCopiedBody = 64 << 10

// roundTrip sends a request and waits for the response. The deadline of ctx also applies to writing
// the frame.
func (l *pipeline) roundTrip(ctx context.Context, op, stamp string, body []byte) ([]byte, int, error) {
	q := pendingRequest{time.Now(), make(chan pipeReply, 1)}
	tag, err := l.addPending(q)
	if err != nil {
		return nil, 0, err
	}
	buffer := frameBuffers.Get().(*[]byte)
	frame := append((*buffer)[:0], 0, 0, 0, 0) // placeholder for the length
	frame = binary.BigEndian.AppendUint64(frame, tag)
	frame = appendText(frame, op)
	frame = appendText(frame, stamp)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4+len(body)))
	if len(body) <= maxCopiedBody {
		frame = append(frame, body...)
		body = nil
	}
	l.writeFrame(ctx, frame, body)
	*buffer = frame
	frameBuffers.Put(buffer)
	select {
	case a := <-q.resp:
		if a.err == nil && a.status == statusUseHTTP {
			a.err = errNoResponse
		}
		return a.body, a.status, a.err
	case <-ctx.Done():
		l.removePending(tag)
		// The connection may be dead, so stop using it, as net/http does after a cancellation.
		l.retire()
		return nil, 0, ctx.Err()
	}
}

// addPending registers a pending request and returns its tag.
func (l *pipeline) addPending(q pendingRequest) (tag uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return 0, fmt.Errorf("%w: %w", errNoPipeline, l.err)
	}
	l.last++
	l.pending[l.last] = q
	return l.last, nil
}

// writeFrame writes start followed by rest, which may be empty. On error it closes the pipeline.
func (l *pipeline) writeFrame(ctx context.Context, start, rest []byte) {
	l.writing.Lock()
	defer l.writing.Unlock()
	deadline, _ := ctx.Deadline() // the zero time means no deadline
	err := l.conn.SetWriteDeadline(deadline)
	if err == nil {
		_, err = l.conn.Write(start)
	}
	if err == nil && len(rest) > 0 {
		body := transfer{peer: l.peer, size: int64(len(rest))}.track(bytes.NewReader(rest), l.transfers)
		_, err = io.Copy(l.conn, body)
	}
	if err != nil {
		l.closeWithError(err) // no frame may follow a partial one
	}
}

// removePending unregisters a request and returns it if it was still pending. It closes a retired
// pipeline that has no requests left.
func (l *pipeline) removePending(tag uint64) (q pendingRequest, pending bool) {
	l.mu.Lock()
	q, pending = l.pending[tag]
	delete(l.pending, tag)
	last := l.retired && len(l.pending) == 0
	l.mu.Unlock()
	if last {
		l.closeWithError(errNoPipeline)
	}
	return q, pending
}

// closeWithError closes the pipeline and fails all pending requests with errNoResponse.
func (l *pipeline) closeWithError(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return
	}
	l.err = err
	_ = l.conn.Close() // also stops readResponses
	for _, q := range l.pending {
		q.resp <- pipeReply{err: fmt.Errorf("%w: %w", errNoResponse, err)}
	}
	clear(l.pending)
}

// readResponses delivers responses to their pending requests until the connection is closed.
func (l *pipeline) readResponses(r *bufio.Reader) {
	for {
		head, err := r.Peek(responseHeaderSize)
		if err != nil {
			l.closeWithError(err)
			return
		}
		length := binary.BigEndian.Uint32(head)
		tag := binary.BigEndian.Uint64(head[4:])
		status := binary.BigEndian.Uint16(head[12:])
		if length < responseHeaderSize-4 || length > maxFrame {
			l.closeWithError(fmt.Errorf("%w: response of %d bytes", errkind.ErrBadMessage, length))
			return
		}
		_, _ = r.Discard(responseHeaderSize) // cannot fail after Peek
		body := make([]byte, length-(responseHeaderSize-4))
		if _, err := io.ReadFull(r, body); err != nil {
			l.closeWithError(err)
			return
		}
		if q, pending := l.removePending(tag); pending {
			q.resp <- pipeReply{status: int(status), body: body}
		}
	}
}
