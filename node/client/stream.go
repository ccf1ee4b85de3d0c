package client

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/sleep"
)

const (
	// DefaultPatience is the time for which a watch keeps retrying when no server responds.
	DefaultPatience = 30 * time.Second

	// streamOpenTimeout is how long a server may take to begin a stream.
	streamOpenTimeout = 5 * time.Second
	// streamIdleTimeout is how long a server may send nothing in a stream. Nodes send something
	// every 15 s. If a slow one is given up by mistake, that costs one request.
	streamIdleTimeout = 20 * time.Second
	// outageDelay is how long no server has served a request before the caller is notified.
	outageDelay = time.Second
	// roundPause is the pause between two rounds of trying all servers.
	roundPause = 250 * time.Millisecond
	// maxEventLine is the longest line of a stream, and maxValueLine that of one with values. These
	// have at most 1 MiB, which JSON may double. The lines of nodes are shorter.
	maxEventLine = 256 << 10
	maxValueLine = 3 << 20
	// streamBuffer holds nearly all lines.
	streamBuffer = 16 << 10
)

// eventStream is a stream of server-sent events that continues when servers are lost.
type eventStream struct {
	client *Client
	// newRequest returns the request that continues the stream at a server.
	newRequest func(server *url.URL) request
	// handle receives an event and the name of the node that sent it, and reports whether to
	// continue.
	handle func(server *url.URL, node string, e serverEvent) (more bool, err error)
	// patience is how long no server may respond after a loss is noticed, and firstPatience how
	// long before the first response. Negative values mean for ever.
	firstPatience, patience time.Duration
	// onOutage, if not nil, is called with the reason when no server has responded for outageDelay.
	// It is called once after each loss and reports whether to continue.
	onOutage func(reason error) (more bool)
	// returnTime is how long only a lost server itself is tried again, before others are.
	returnTime time.Duration
	// isFinite is set if the stream is complete when a server ends it.
	isFinite bool
	maxLine  int
}

// run reads the stream until handle or onOutage wants no more, and returns nil then. Otherwise it
// returns the error of ctx, or why it is no use to continue.
func (s *eventStream) run(ctx context.Context) error {
	s.client.servers.awaitDiscovery(ctx)
	server := s.client.serversInOrder()[0]
	lost := time.Now()
	patience := s.firstPatience
	returnTime := time.Duration(0)
	causes := make(map[*url.URL]error) // why each server has failed since the last response
	hasBegun := false                  // a server has responded
	isReported := false                // onOutage was called for the present outage
	for attempt := 1; ; attempt++ {
		hasResponded, err := s.readFrom(ctx, server)
		switch {
		case err == nil:
			return nil
		case !hasResponded && !hasBegun && errors.Is(ctx.Err(), context.DeadlineExceeded):
			return fmt.Errorf("%w: %s: %w", ErrUnreachable, server.Redacted(), context.Cause(ctx))
		case ctx.Err() != nil:
			return ctx.Err()
		case isPermanent(err) && (hasResponded || !hasBegun || isFromNode(err)):
			return err
		case hasResponded:
			hasBegun = true
			isReported = false
			s.client.firstServer.Store(server)
			lost = time.Now()
			patience = s.patience
			returnTime = s.returnTime
			clear(causes)
		default:
			causes[server] = fmt.Errorf("%s: %w", server.Redacted(), err)
		}
		outage := time.Since(lost)
		servers := s.client.servers.load()
		if reason := outageReason(servers, causes); reason != nil {
			if patience >= 0 && outage >= patience {
				return reason
			}
			if s.onOutage != nil && !isReported && outage >= outageDelay {
				if isReported = true; !s.onOutage(reason) {
					return nil
				}
			}
		}
		if outage >= returnTime {
			server = s.client.serverAfter(server)
			if attempt%len(servers) != 0 {
				continue
			}
		}
		if err := sleep.For(ctx, roundPause); err != nil {
			return err
		}
	}
}

// outageReason returns why no server is available, or nil if one of them has not failed.
func outageReason(servers []*url.URL, causes map[*url.URL]error) error {
	var all []error
	for _, server := range servers {
		if causes[server] == nil {
			return nil
		}
		all = append(all, causes[server])
	}
	return fmt.Errorf("%w: %w", ErrUnreachable, errors.Join(all...))
}

// isPermanent reports whether trying again, later or at another server, would give the same error.
func isPermanent(err error) bool {
	if response, ok := errors.AsType[*Error](err); ok {
		return response.Status < http.StatusInternalServerError
	}
	return errors.Is(err, ErrNotSnakes) || errors.Is(err, ErrTooLarge)
}

// isFromNode reports whether err is the response of a node. A gateway that reaches no node may send
// any error.
func isFromNode(err error) bool {
	response, ok := errors.AsType[*Error](err)
	return ok && response.Code != ""
}

// readFrom reads the stream of one server until it ends. It reports whether the server sent any of
// it. A nil error means that the stream is complete, or that handle wants no more.
func (s *eventStream) readFrom(ctx context.Context, server *url.URL) (hasResponded bool, err error) {
	ctx, idle := withIdleTimeout(ctx, streamOpenTimeout)
	defer idle.stop()
	r, err := s.client.openStream(ctx, server, s.newRequest(server))
	if err != nil {
		return false, orIdleError(ctx, err)
	}
	defer r.stream.Close()
	node := printable(r.header.Get(nodeHeader))
	lines := bufio.NewReaderSize(r.stream, streamBuffer)
	for {
		idle.Reset(streamIdleTimeout)
		e, err := readEvent(lines, s.maxLine)
		idle.Stop() // handling the event may take any time
		switch {
		case s.isFinite && errors.Is(err, errStreamEnded):
			return true, nil
		case err != nil:
			return true, orIdleError(ctx, err)
		}
		if more, err := s.handle(server, node, e); err != nil || !more {
			return true, err
		}
	}
}

// openStream requests a stream of events from one server. The caller closes the stream.
func (c *Client) openStream(ctx context.Context, server *url.URL, q request) (response, error) {
	q.want = http.StatusOK
	q.isStreamed = true
	r, err := c.send(ctx, server, q)
	if err != nil {
		return response{}, err
	}
	if r.stream == nil {
		return response{}, c.checkResponse(r, q)
	}
	// Proxies may add a charset. After an error the media type is empty.
	mediaType, _, _ := mime.ParseMediaType(r.header.Get("Content-Type"))
	if r.header.Get(nodeHeader) == "" || mediaType != "text/event-stream" {
		_ = r.stream.Close() // its content is of no interest
		return response{}, fmt.Errorf("%w: %s did not return an event stream", ErrNotSnakes, server.Redacted())
	}
	return r, nil
}

// serverEvent is a server-sent event. Without a name it is a heartbeat, which may have an id.
type serverEvent struct{ name, data, id string }

var errStreamEnded = errors.New("the server closed the stream")

// readEvent reads the lines of one event, up to an empty line.
func readEvent(lines *bufio.Reader, maxLine int) (e serverEvent, err error) {
	for {
		line, err := lines.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			line, err = readLongLine(lines, line, maxLine)
		}
		if errors.Is(err, io.EOF) {
			return serverEvent{}, errStreamEnded
		}
		if err != nil {
			return serverEvent{}, err
		}
		field, value, _ := strings.Cut(strings.TrimRight(string(line), "\r\n"), ":")
		value = strings.TrimPrefix(value, " ")
		switch field {
		case "event":
			e.name = value
		case "data":
			e.data = value
		case "id":
			e.id = value
		case "":
			if len(line) > 2 || line[0] == ':' {
				continue // a comment
			}
			return e, nil
		}
	}
}

// readLongLine reads the rest of a line that is longer than the buffer, and returns all of it.
func readLongLine(lines *bufio.Reader, start []byte, maxLine int) (line []byte, err error) {
	line = bytes.Clone(start)
	for len(line) < maxLine {
		more, err := lines.ReadSlice('\n')
		if line = append(line, more...); !errors.Is(err, bufio.ErrBufferFull) {
			return line, err
		}
	}
	return nil, fmt.Errorf("%w: an event has a line longer than %d bytes", ErrNotSnakes, maxLine)
}
