package web

import (
	"context"
	"net/http"
	"strconv"
	"sync"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
)

const eventStream = "text/event-stream"

// Streams closes the event streams of a node when it is drained or stops. It is safe for concurrent
// use.
type Streams struct {
	// Close closes all current and future streams.
	Close context.CancelFunc

	mu         sync.Mutex // guards untilEnd and endAll
	untilClose context.Context
	untilEnd   context.Context
	endAll     context.CancelFunc
}

// NewStreams returns a Streams without open streams.
func NewStreams() *Streams {
	s := new(Streams)
	s.untilClose, s.Close = context.WithCancel(context.Background())
	s.untilEnd, s.endAll = context.WithCancel(s.untilClose)
	return s
}

// Disconnect closes the streams that are open now. Later streams are not affected.
func (s *Streams) Disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endAll()
	s.untilEnd, s.endAll = context.WithCancel(s.untilClose)
}

// OnDisconnect arranges for f to be called at the next Disconnect or Close, unless stop is called first.
func (s *Streams) OnDisconnect(f func()) (stop func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return context.AfterFunc(s.untilEnd, f)
}

// EventText is a buffer of server-sent events (HTML standard, section 9.2).
type EventText []byte

// AddEvent adds an event with data as JSON. If id is empty, the client keeps the previous id.
func (e *EventText) AddEvent(name, id string, data any) {
	e.AddField("event", name)
	e.AddField("id", id)
	*e = append(*e, "data: "...)
	*e = append(*e, wire.EncodeLine(data)...)
	*e = append(*e, '\n')
}

// AddID adds an id without an event.
func (e *EventText) AddID(id string) {
	e.AddField("id", id)
	*e = append(*e, '\n')
}

// AddHeartbeat adds a comment, which clients ignore.
func (e *EventText) AddHeartbeat() { *e = append(*e, ":\n\n"...) }

// AddField adds a field of an event, unless value is empty.
func (e *EventText) AddField(name, value string) {
	if value != "" {
		*e = append(*e, name...)
		*e = append(*e, ": "...)
		*e = append(*e, value...)
		*e = append(*e, '\n')
	}
}

// Stream is an open-ended response of server-sent events. Events are buffered until Flush.
type Stream struct {
	EventText
	out *BodyWriter
}

// Stream starts an event stream. ctx is canceled when the client disconnects, its token is revoked
// or the node closes the stream. The caller must call done once, when it has finished.
func (w *Response) Stream(r *http.Request) (s *Stream, ctx context.Context, done func()) {
	w.conn.LimitSendBuffer()
	w.StartStreaming(eventStream)
	ctx, done = w.WaitContext(r)
	return &Stream{out: w.Writer()}, ctx, done
}

// WaitContext returns the context for a request that stays open. Its results are those of Stream.
func (w *Response) WaitContext(r *http.Request) (ctx context.Context, done func()) {
	ctx, cancel := context.WithCancel(r.Context())
	stop := w.mux.OnShutdown(cancel)
	stopRevoke := w.Grant.OnRevoke(cancel)
	release := w.Grant.Hold()
	done = func() {
		stop()
		stopRevoke()
		release()
		cancel()
	}
	return ctx, done
}

// Flush sends the buffered events. An error means that the client has disconnected, or has read
// nothing for StallTimeout. The stream is then unusable.
func (s *Stream) Flush() error {
	err := s.Drain()
	if cap(s.EventText) > 4<<10 {
		s.EventText = nil // most streams are idle most of the time
	}
	if err == nil {
		err = s.out.control.Flush()
	}
	return err
}

// Drain is like Flush if more events follow immediately. It keeps the buffer, and some events may wait for Flush.
func (s *Stream) Drain() error {
	err := s.Send(s.EventText)
	s.EventText = s.EventText[:0]
	return err
}

// Send sends encoded events, which other streams may share. Some of text may stay buffered until
// Flush.
func (s *Stream) Send(text []byte) error {
	_, err := s.out.Write(text)
	return err
}

// isEventSource reports whether r opens a watch or subscription as a browser's EventSource does.
func isEventSource(r *http.Request) bool {
	isStream := r.URL.Path == "/-/watch" || r.URL.Path == "/-/subscribe"
	return isStream && r.Method == http.MethodGet && r.Header.Get("Accept") == eventStream
}

// askToReconnect reports a temporary error as a stream without events. An EventSource reconnects
// after such a stream, but stops permanently after any status other than 200.
func (w *Response) askToReconnect(r *http.Request, err error) {
	// No blank line follows, because it could reset the client's last event ID.
	var text EventText
	text.AddField("retry", "1000")
	text.AddField("", strconv.Quote(errkind.Detail(err))) // a comment
	w.SendEarly(r, http.StatusOK, eventStream, text)
}
