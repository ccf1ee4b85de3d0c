package webtest

import (
	"bufio"
	"context"
	"net/http"
	"strings"
	"testing"
)

// Event is a server-sent event, or an id without one.
type Event struct{ Name, ID, Data string }

// String returns the name and the data. It omits the id, which differs between runs.
func (e Event) String() string { return e.Name + " " + e.Data }

// Stream reads a stream of events.
type Stream struct {
	t        testing.TB
	response *http.Response
	lines    *bufio.Reader
	// Beats counts the heartbeats that Next has skipped.
	Beats int
}

// Open opens a stream. It resumes from marker unless that is empty.
func (n *Node) Open(ctx context.Context, path, marker string) *Stream {
	n.T.Helper()
	r, err := http.NewRequestWithContext(ctx, "GET", "http://"+n.Address+path, nil)
	if err != nil {
		n.T.Fatal(err)
	}
	if marker != "" {
		r.Header.Set("Last-Event-Id", marker)
	}
	response, err := n.Client.Do(r)
	if err != nil {
		n.T.Fatal(err)
	}
	n.T.Cleanup(func() { response.Body.Close() })
	if got := response.Header.Get("Content-Type"); response.StatusCode != 200 || got != "text/event-stream" {
		n.T.Fatalf("GET %s: got %d, %s", path, response.StatusCode, got)
	}
	return &Stream{t: n.T, response: response, lines: bufio.NewReader(response.Body)}
}

// Next returns the next event. ok is false at the end of the stream.
func (r *Stream) Next() (e Event, ok bool) {
	r.t.Helper()
	for {
		line, err := r.lines.ReadString('\n')
		if err != nil {
			return Event{}, false
		}
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch name {
		case "event":
			e.Name = value
		case "id":
			e.ID = value
		case "data":
			e.Data = value
		case ":":
			r.Beats++
		case "":
			if e != (Event{}) {
				return e, true
			}
		}
	}
}

// Want returns the next event, and fails the test unless it equals want and has an id.
func (r *Stream) Want(want string) Event {
	r.t.Helper()
	e, ok := r.Next()
	if !ok || e.String() != want || e.ID == "" {
		r.t.Fatalf("got event %q with id %q, want %s", e, e.ID, want)
	}
	return e
}
