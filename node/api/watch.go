package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// WatchBytes is the approximate memory usage of a watch, including its connection.
const WatchBytes = 32 << 10

// maxRepeatedMarker is the length up to which a marker is sent again with each event. Programs that
// read events one by one then find it in each. Standard clients remember the last one by
// themselves.
const maxRepeatedMarker = 1 << 10

// headerLastEvent is the header with the marker from which a watch goes on, as net/http spells it.
const headerLastEvent = "Last-Event-Id"

func (a *API) watchKeys(w *web.Response, r *http.Request, args arguments) error {
	scope, err := parseScope(args)
	if err != nil {
		return err
	}
	from, err := a.parseMarker(r.Header)
	if err != nil {
		return err
	}
	defer a.watches.Add(-1)
	if a.watches.Add(1) > a.MaxWatches {
		return errkind.Errorf(errkind.ErrOverloaded, "This node has reached its limit of %d watches, which depends on its memory. Retry later or on another member.", a.MaxWatches)
	}
	watch, err := a.Changes.Watch(scope, from)
	if err != nil {
		return err
	}
	defer watch.Close()
	stream, ctx, done := w.Stream(r)
	defer done()
	if r.Method == http.MethodHead {
		return nil
	}
	s := &watchStream{Stream: stream, api: a, watch: watch, withValues: args.hasAny("values"), marker: r.Header.Get(headerLastEvent), requestID: w.ID}
	if from == nil {
		s.AddEvent("start", s.updateMarker(), client.Event{Node: a.Name()})
	}
	for s.Flush() == nil && s.addNext(ctx) {
	}
	return nil // the client has left, or the node ends the stream
}

// parseScope returns which keys the client wants to watch.
func parseScope(args arguments) (scope replication.Scope, err error) {
	switch hasKey, hasPrefix := args.hasAny("key", "name"), args.hasAny("prefix", "name-prefix"); {
	case hasKey && hasPrefix:
		return scope, errkind.Errorf(errkind.ErrBadParameter, "key and prefix are mutually exclusive. Send only one of them.")
	case hasKey:
		scope.Exact = true
		if scope.Prefix, err = args.parseKey(); err == nil {
			err = checkKey(scope.Prefix)
		}
	default:
		scope.Prefix, err = parseKeyPrefix(args)
	}
	return scope, err
}

// parseMarker returns the marker from which the client goes on, nil if it has none.
func (a *API) parseMarker(h http.Header) (replication.Marker, error) {
	text := h.Get(headerLastEvent)
	if text == "" {
		return nil, nil
	}
	m, err := a.markers.Parse(text)
	if err != nil {
		return nil, errkind.Errorf(errkind.ErrBadHeader, "%s %q is not a watch marker. Send a marker exactly as you received it, "+
			"send 0 to get the current state first, or omit the header to get only new changes.", headerLastEvent, web.Truncate(text))
	}
	return m, nil
}

// event is the event of a change.
type event struct {
	client.Event
	Name string `json:"name,omitempty"`
}

func newEvent(key string, v version.Version) event {
	return event{client.Event{Key: key, ETag: formatETag(v)}, nameOf(key)}
}

// watchStream sends the changes of a watch to a client.
type watchStream struct {
	*web.Stream
	api        *API
	watch      *replication.Watch
	withValues bool
	marker     string // the last one that was sent
	requestID  string // for the log
}

// addNext adds the next changes, or a heartbeat if there are none. It returns false when the stream
// ends.
func (s *watchStream) addNext(ctx context.Context) bool {
	wait, cancel := context.WithTimeout(ctx, s.api.Heartbeat)
	batch, err := s.watch.Next(wait)
	cancel()
	switch {
	case ctx.Err() != nil:
		return false
	case errors.Is(err, context.DeadlineExceeded):
		s.AddHeartbeat()
		if before := s.marker; s.updateMarker() != before { // other keys have changed
			s.AddID(s.marker)
		}
	case err != nil:
		s.api.Log.Warn("watch aborted", "request_id", s.requestID, "error", err)
		return false // the client goes on, here or at another node
	case batch.Reset != "":
		s.AddEvent("reset", s.updateMarker(), client.Event{Reason: batch.Reset})
	default:
		return s.addBatch(ctx, batch) == nil
	}
	return true
}

// addBatch adds an event for each change, and one when the client knows the current state. An error
// means that the client has left or is too slow.
func (s *watchStream) addBatch(ctx context.Context, b replication.Batch) (err error) {
	if b.Step != nil && len(b.Changes) > 0 && !s.withValues {
		err = s.sendStep(b)
	} else {
		err = s.addChanges(ctx, b.Changes)
	}
	if err == nil && b.Complete { // the event has no name, because clients may take any name for that of a change
		s.AddEvent("", s.updateMarker(), client.Event{Type: client.Complete})
	}
	return err
}

// addChanges adds an event for each change. Those before the last one have the marker from before,
// because a client that goes on from there must get the rest, too.
func (s *watchStream) addChanges(ctx context.Context, changes []replication.Held) error {
	id := repeatableMarker(s.marker)
	for i, c := range changes {
		if i == len(changes)-1 {
			id = s.updateMarker()
		}
		if !s.withValues {
			addChange(&s.EventText, c, id)
		} else if err := s.addValueEvent(ctx, c, id); err != nil {
			return err
		}
	}
	return nil
}

// updateMarker sets the marker to what the watch has delivered, and returns it.
func (s *watchStream) updateMarker() string {
	if delivered := s.watch.Told(); delivered != nil {
		s.marker = s.api.markers.Text(delivered)
	}
	return s.marker
}

// sendStep sends the events of a step that the client watches. All streams share their text. If the
// step goes on after them, the last event is written for this stream alone, with the new marker.
func (s *watchStream) sendStep(b replication.Batch) error {
	step := b.Step.Once(func() any { return s.api.encodeStep(b.Step) }).(*encodedStep)
	s.marker = step.marker
	end := b.First + len(b.Changes)
	if end == len(b.Step.Changes) {
		return s.Send(step.EventText[step.starts[b.First]:])
	}
	addChange(&s.EventText, b.Step.Changes[end-1], step.marker)
	return s.Send(step.EventText[step.starts[b.First]:step.starts[end-1]])
}

// encodedStep is the text of a step for all streams that send it.
type encodedStep struct {
	web.EventText
	starts []int  // where each event begins
	marker string // after the step
}

func (a *API) encodeStep(s *replication.Step) *encodedStep {
	step := &encodedStep{marker: a.markers.Text(s.Told), starts: make([]int, len(s.Changes))}
	before := repeatableMarker(a.markers.Text(s.Before))
	for i, c := range s.Changes {
		id := before
		if i == len(s.Changes)-1 {
			id = step.marker
		}
		step.starts[i] = len(step.EventText)
		addChange(&step.EventText, c, id)
	}
	return step
}

// repeatableMarker returns marker if it is short enough to be sent again with each event, else "".
func repeatableMarker(marker string) string {
	if len(marker) > maxRepeatedMarker {
		return ""
	}
	return marker
}

func addChange(e *web.EventText, c replication.Held, id string) {
	name := client.Put
	if c.Deleted {
		name = client.Deleted
	}
	e.AddEvent(string(name), id, newEvent(c.Key, c.Version))
}
