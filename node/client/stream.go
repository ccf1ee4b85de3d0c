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

	"github.com/protocol7/snakes/node/internal/http/wire"
	"github.com/protocol7/snakes/node/sleep"
)

const (
	// DefaultPatience is the time for which a watch keeps retrying when no server responds.
	DefaultPatience = 30 * time.Second

	// streamOpenTimeout is the timeout for the response headers of a stream.
	streamOpenTimeout = 5 * time.Second
	// streamIdleTimeout is the idle timeout of a stream. Nodes send a heartbeat every 15 s.
	// Dropping a server that is merely slow costs only one request.
	streamIdleTimeout = 20 * time.Second
	// outageDelay is how long an outage must last before the caller is notified.
	outageDelay = time.Second
	// roundPause is the pause between two rounds of trying all servers.
	roundPause = 250 * time.Millisecond
	// maxEventLine limits the lines of a stream, and maxValueLine those of a stream with values. An
	// inline value has at most 1 MiB, which JSON escaping may double.
	maxEventLine = 256 << 10
	maxValueLine = 3 << 20
	// streamBuffer is the read buffer size, which is enough for nearly all lines.
	streamBuffer = 16 << 10
)

// eventStream reads a stream of server-sent events, and resumes it on another server after a
// failure.
type eventStream struct {
	client *Client
	// newRequest returns the request that resumes the stream on a server.
	newRequest func(server *url.URL) request
	// handle receives an event and the name of the node that sent it, and reports whether to
	// continue.
	handle func(server *url.URL, node string, e serverEvent) (more bool, err error)
	// patience is how long to retry after the stream is lost. firstPatience applies instead until
	// the first response. Negative values mean no limit.
	firstPatience, patience time.Duration
	// onOutage, if not nil, is called with the reason when no server has responded for outageDelay.
	// It is called once after each loss and reports whether to continue.
	onOutage func(reason error) (more bool)
	// onLoss, if not nil, is called whenever an open stream is lost, and reports whether to continue.
	onLoss func(reason error) (more bool)
	// failoverDelay is how long to retry the lost server before failing over.
	failoverDelay time.Duration
	// isFinite is set if the stream is complete when a server closes it.
	isFinite bool
	maxLine  int
}

// run reads the stream until it is complete, or until handle or onOutage returns false. Otherwise
// it returns the error of ctx, a permanent error, or the reason for an outage that lasted too long.
func (s *eventStream) run(ctx context.Context) error {
	s.client.servers.awaitDiscovery(ctx)
	server := s.client.serversInOrder()[0]
	lost := time.Now()
	patience := s.firstPatience
	failoverDelay := time.Duration(0)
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
		case isPermanent(err) && (hasResponded || !hasBegun || isFromNode(err)), errors.Is(err, wire.ErrStopped):
			return err
		case hasResponded && s.onLoss != nil && !s.onLoss(err):
			return nil
		case hasResponded:
			hasBegun = true
			isReported = false
			s.client.firstServer.Store(server)
			lost = time.Now()
			patience = s.patience
			failoverDelay = s.failoverDelay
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
				isReported = true
				if !s.onOutage(reason) {
					return nil
				}
			}
		}
		if outage >= failoverDelay {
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

// isPermanent reports whether a retry, later or on another server, would fail in the same way.
func isPermanent(err error) bool {
	if response, ok := errors.AsType[*Error](err); ok {
		return response.Status < http.StatusInternalServerError
	}
	return errors.Is(err, ErrNotSnakes) || errors.Is(err, ErrTooLarge) || errors.Is(err, wire.ErrStopped)
}

// isFromNode reports whether err is the response of a node. A gateway that reaches no node may send
// any error.
func isFromNode(err error) bool {
	response, ok := errors.AsType[*Error](err)
	return ok && response.Code != ""
}

// readFrom reads the stream from one server, and reports whether the server opened it. A nil error
// means that the stream is complete, or that handle returned false.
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
		_ = r.stream.Close() // the body is not needed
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
		line = append(line, more...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return line, err
		}
	}
	return nil, fmt.Errorf("%w: an event has a line longer than %d bytes", ErrNotSnakes, maxLine)
}
