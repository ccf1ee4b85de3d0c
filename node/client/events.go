package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"time"
)

// eventsFailoverDelay is how long Events retries a lost node before it switches to another. It
// allows for a restart.
const eventsFailoverDelay = 5 * time.Second

// LogEvent is an event from a node's log.
type LogEvent struct {
	// ID identifies the event within one run of the node's process.
	ID   string    `json:"id,omitempty"`
	Time time.Time `json:"time"`
	// Level is info, warn or error.
	Level string `json:"level"`
	// Part is the component that logged the event, such as membership.
	Part string `json:"part"`
	// What is the log message, which has no variable parts. Facts holds its key-value pairs.
	What  string            `json:"what"`
	Facts map[string]string `json:"facts"`
	// Node is the name of the node.
	Node string `json:"node,omitempty"`
}

// Events yields a node's most recent events in chronological order. A node keeps up to 500 events,
// and none from before its last start. The iteration stops after an error.
//
// If follow is set, Events continues with new events until ctx is done or no server has responded
// for [DefaultPatience]. If the node restarts, Events yields all events since the restart.
//
// If the client has several servers, Events may pick any of them and then stays with that server.
// If the server is lost and does not return within 5 s, Events switches to the events of the next
// server.
func (c *Client) Events(ctx context.Context, follow bool) iter.Seq2[LogEvent, error] {
	return func(yield func(LogEvent, error) bool) {
		lastIDs := make(map[*url.URL]string) // the last event of each server, empty before the first
		query := make(url.Values)
		if !follow {
			query.Set("follow", "0")
		}
		s := &eventStream{
			client:        c,
			isFinite:      !follow,
			patience:      DefaultPatience,
			failoverDelay: eventsFailoverDelay,
			maxLine:       maxEventLine,
			newRequest: func(server *url.URL) request {
				q := request{method: http.MethodGet, path: "/-/events", query: query, header: make(http.Header)}
				if id := lastIDs[server]; id != "" {
					q.header.Set("Last-Event-ID", id)
				}
				return q
			},
			handle: func(server *url.URL, node string, e serverEvent) (more bool, err error) {
				if e.name == "" {
					return true, nil // a heartbeat
				}
				var h LogEvent
				if err := json.Unmarshal([]byte(e.data), &h); err != nil {
					return false, fmt.Errorf("%w: event %s: %w", ErrNotSnakes, printable(e.id), err)
				}
				h.ID = e.id
				h.Node = node
				lastIDs[server] = e.id
				return yield(h, nil), nil
			},
		}
		if err := s.run(ctx); err != nil {
			yield(LogEvent{}, fmt.Errorf("events: %w", err))
		}
	}
}
