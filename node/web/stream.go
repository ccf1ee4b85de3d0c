package web

import (
	"context"
	"net/http"
	"sync"
)

// Streams ends the streams of a node: those that are open when it is drained, and all when it
// stops. Safe for concurrent use.
type Streams struct {
	// Close ends all streams, also those that begin later.
	Close context.CancelFunc

	mu         sync.Mutex // guards untilEnd and endAll
	untilClose context.Context
	untilEnd   context.Context
	endAll     context.CancelFunc
}

// NewStreams returns Streams of which none is open.
func NewStreams() *Streams {
	s := new(Streams)
	s.untilClose, s.Close = context.WithCancel(context.Background())
	s.untilEnd, s.endAll = context.WithCancel(s.untilClose)
	return s
}

// End ends the streams that are open now.
func (s *Streams) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endAll()
	s.untilEnd, s.endAll = context.WithCancel(s.untilClose)
}

// OnEnd calls f at the next End or Close, unless stop is called before.
func (s *Streams) OnEnd(f func()) (stop func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return context.AfterFunc(s.untilEnd, f)
}

// EventText is text in the format of server-sent events (HTML standard, section 9.2).
type EventText []byte

// AddEvent adds an event. With an empty id the last one stays valid.
func (e *EventText) AddEvent(name, id string, data any) {
	e.AddField("event", name)
	e.AddField("id", id)
	*e = append(append(append(*e, "data: "...), EncodeLine(data)...), '\n')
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
		*e = append(append(append(append(*e, name...), ": "...), value...), '\n')
	}
}

// Stream is an answer of server-sent events without an end. Flush sends what was added.
type Stream struct {
	EventText
	out *BodyWriter
}

// Stream begins a stream. ctx ends when the client leaves, its token is revoked or the node ends the
// stream. The caller must call done at the end.
func (w *Response) Stream(r *http.Request) (s *Stream, ctx context.Context, done func()) {
	w.conn.LimitSendBuffer()
	w.BeginLong("text/event-stream")
	ctx, cancel := context.WithCancel(r.Context())
	stop := w.mux.OnShutdown(cancel)
	stopRevoke := w.Grant.OnRevoke(cancel)
	return &Stream{out: w.Writer()}, ctx, func() { stop(); stopRevoke(); cancel() }
}

// Flush sends what was added. An error means that the client has left, or has taken nothing for
// StallTimeout; then it gets nothing more.
func (s *Stream) Flush() error {
	err := s.Send(s.EventText)
	if s.EventText = s.EventText[:0]; cap(s.EventText) > 4<<10 {
		s.EventText = nil // most streams are silent most of the time
	}
	if err == nil {
		err = s.out.control.Flush()
	}
	return err
}

// Send sends text, which other streams may share. It may buffer the end of text until Flush.
func (s *Stream) Send(text []byte) error {
	_, err := s.out.Write(text)
	return err
}
