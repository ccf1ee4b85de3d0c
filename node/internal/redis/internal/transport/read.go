package transport

import (
	"bytes"
	"context"
	"errors"
	"os"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/redis/internal/admission"
)

const (
	// maxReadAhead is how much the node reads while the client is not reading, in steps of
	// readAheadStep.
	maxReadAhead  = 32 << 20
	readAheadStep = 64 << 10
	// pollPause is the time between two reads ahead that cannot block.
	pollPause = 5 * time.Millisecond
	// pipelineGap is the usual maximum delay between two segments of a pipeline.
	pipelineGap = time.Millisecond
)

// Next returns the arguments of the next command, or nil if no complete command is available. The
// arguments are valid until ServeBatch returns. The errors are those of [resp.Reader.Next].
func (c *Conn) Next() ([][]byte, error) {
	if c.closing {
		return nil, nil
	}
	return c.in.Next()
}

// SetAuthenticated says whether the client has authenticated. Until then it may send only short
// commands.
func (c *Conn) SetAuthenticated(is bool) { c.in.Stranger = !is }

// SetLargeBatches says whether a long pipeline should be divided into fewer and larger batches.
func (c *Conn) SetLargeBatches(are bool) { c.in.LargeBatches = are }

// Reserve reserves n bytes of request memory until the end of the batch.
func (c *Conn) Reserve(n int64) error { return c.requests.Grow(n) }

// HasPendingInput reports whether at least part of another command has arrived.
func (c *Conn) HasPendingInput() bool { return c.in.HasBegun() || len(c.readAhead.data) > 0 }

// AwaitPendingInput waits a moment for more input, in case a pipeline was split across packets.
func (c *Conn) AwaitPendingInput() {
	if c.HasPendingInput() {
		return
	}
	if c.socket != nil { // its Read does not block
		time.Sleep(pipelineGap)
	} else {
		_ = c.raw.SetReadDeadline(time.Now().Add(pipelineGap)) // fails only on a closed connection
		defer c.restoreDeadline()
	}
	var next [1]byte
	n, _ := c.read(next[:]) // the next read returns the error again
	c.readAhead.data = append(c.readAhead.data, next[:n]...)
}

type readerFunc func(p []byte) (int, error)

// Read implements io.Reader.
func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// read is the source of the command reader.
func (c *Conn) read(p []byte) (n int, err error) {
	if n = c.readAhead.read(p); n > 0 {
		return n, nil
	}
	if c.socket != nil {
		return c.socket.Read(p)
	}
	n, err = c.raw.Read(p)
	c.received += n
	return n, err
}

// readAhead holds input that was read before the command reader asked for it.
type readAhead struct {
	memory admission.Reservation
	data   []byte
}

func (r *readAhead) read(p []byte) int {
	n := copy(p, r.data)
	r.data = r.data[n:]
	if len(r.data) == 0 {
		r.data = nil
		r.memory.ShrinkTo(0)
	}
	return n
}

// readWhileWriting waits for input. It may return without any.
func (c *Conn) readWhileWriting(p []byte) (int, error) {
	read := c.raw.Read
	if c.socket != nil { // serveSocket locks other readers out, so the socket has to be polled
		read = c.socket.Read
	}
	n, err := read(p)
	switch {
	case errors.Is(err, clientconn.ErrNothingArrived):
		time.Sleep(pollPause)
		return 0, nil
	case errors.Is(err, os.ErrDeadlineExceeded):
		return n, c.raw.SetReadDeadline(time.Time{}) // the write timeout bounds this wait
	}
	return n, err
}

// fill calls read until it runs out of memory, or is woken up after ctx is done.
func (r *readAhead) fill(ctx context.Context, read readerFunc) {
	r.data = bytes.Clone(r.data) // frees the part that has been consumed
	defer func() { r.memory.ShrinkTo(int64(len(r.data))) }()
	r.memory.ShrinkTo(int64(len(r.data)))
	buffer := make([]byte, readAheadStep)
	for r.memory.Held() < maxReadAhead && r.memory.GrowOptionally(ctx, readAheadStep) == nil {
		for left := readAheadStep; left > 0; {
			if ctx.Err() != nil {
				return
			}
			n, err := read(buffer[:left])
			r.data = append(r.data, buffer[:n]...)
			left = left - n
			if err != nil {
				return // the next read returns the error again
			}
		}
	}
}
