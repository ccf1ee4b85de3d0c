package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// request is a request that any server can serve.
type request struct {
	verb   string // what it does, for errors; empty if the caller of do names it there
	key    string // the key that it is about, also for errors; empty if there is none
	method string
	path   string // escaped
	query  url.Values
	body   []byte  // nil if there is none
	stream *stream // a body that is too large for memory; nil if there is none
	header http.Header
	want   int // the status of success
	result any // what the JSON of the response is decoded into; nil if it is not decoded
	// isBulk is set if the response may have several values. Its size is limited by the node rather
	// than by Config.MaxValue.
	isBulk bool
	// onlyOnce is set if the request must not be done twice. It is not sent to another server if
	// one may have done it.
	onlyOnce bool
	// isReadOnly is set if the request writes nothing although its method is not GET.
	isReadOnly bool
	// isCostly is set for a read that must not run at two servers concurrently.
	isCostly bool
}

// response is the response of a server, read to its end.
type response struct {
	header http.Header
	body   []byte
}

// wrap returns err with what q does, or nil.
func (q request) wrap(err error) error {
	switch {
	case err == nil || q.verb == "":
		return err
	case q.key == "":
		return fmt.Errorf("%s: %w", q.verb, err)
	}
	return fmt.Errorf("%s %s: %w", q.verb, quoteKey(q.key), err)
}

// do sends q to one server after the other until one responds that is ready. With an *Error it also
// returns the response.
func (c *Client) do(ctx context.Context, q request) (response, error) {
	r, err := c.receive(ctx, q)
	if err == nil && q.result != nil {
		err = decodeJSON(r.body, q.result)
	}
	return r, q.wrap(err)
}

// doFor is do for a request that is about key, with which its path ends.
func (c *Client) doFor(ctx context.Context, key string, q request) (response, error) {
	q.key = key
	if err := checkKey(key); err != nil {
		return response{}, q.wrap(err)
	}
	q.path += key
	return c.do(ctx, q)
}

// receive is do without the names of errors and the result.
func (c *Client) receive(ctx context.Context, q request) (response, error) {
	ctx, activity := withIdleTimeout(ctx, c.idleTimeout)
	defer activity.stop()
	r, err := c.open(ctx, q)
	if err != nil {
		return response{}, orIdleError(ctx, err)
	}
	r.Body = activity.observe(r.Body)
	limit := c.maxValue
	if q.isBulk {
		limit = max(limit, DefaultMaxValue)
	}
	return c.readResponse(r, q.want, limit)
}

func decodeJSON(body []byte, result any) error {
	if err := json.Unmarshal(body, result); err != nil {
		return fmt.Errorf("%w: %w", ErrNotSnakes, err)
	}
	return nil
}

// setNonEmpty sets a parameter unless its value is empty.
func setNonEmpty(query url.Values, name, value string) {
	if value != "" {
		query.Set(name, value)
	}
}

// send sends q to one server.
func (c *Client) send(ctx context.Context, server *url.URL, q request) (*http.Response, error) {
	var body io.Reader
	switch {
	case q.body != nil:
		body = bytes.NewReader(q.body)
	case q.stream != nil:
		body = q.stream.newBody()
	}
	target := server.String() + q.path
	if len(q.query) > 0 {
		target += "?" + q.query.Encode()
	}
	r, err := http.NewRequestWithContext(ctx, q.method, target, body)
	if err != nil {
		return nil, err
	}
	maps.Copy(r.Header, q.header)
	if c.token != "" {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	// This header with an empty list is not sent. It allows net/http to send the request again if
	// an idle connection turns out to be closed.
	if !q.onlyOnce {
		r.Header["Idempotency-Key"] = nil
	}
	response, err := c.http.Do(r)
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err // its other fields repeat the request
	}
	if err != nil {
		if proxy := c.describeProxy(r); proxy != "" {
			err = fmt.Errorf("%s: %w", proxy, err)
		}
	}
	return response, err
}

// describeProxy names the proxy of r for an error message, or returns "" if there is none. Users
// easily forget a proxy that is set in HTTP_PROXY or HTTPS_PROXY.
func (c *Client) describeProxy(r *http.Request) string {
	transport, ok := c.http.Transport.(*http.Transport)
	if !ok || transport.Proxy == nil {
		return ""
	}
	proxy, err := transport.Proxy(r)
	if err != nil || proxy == nil {
		return "" // net/http reports the error
	}
	return "through the proxy " + proxy.Redacted()
}

// readResponse reads r to its end and closes it. A response with the status want may have limit
// bytes; any other becomes an *Error.
func (c *Client) readResponse(r *http.Response, want int, limit int64) (response, error) {
	defer r.Body.Close()
	if r.StatusCode != want {
		limit = maxErrorBody
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, limit+1))
	read := response{header: r.Header, body: body}
	switch {
	case r.StatusCode != want:
		e := parseError(r.StatusCode, r.Header.Get("Content-Type"), body[:min(int64(len(body)), limit)])
		if e.Code == "" {
			e.Detail = strings.TrimSpace(e.Detail + " " + c.describeProxy(r.Request))
			if e.Status >= http.StatusInternalServerError && r.Request.Method != http.MethodGet {
				e.Written = WrittenUnknown
			}
		}
		return read, e
	case err != nil:
		return read, fmt.Errorf("truncated response: %w", err)
	case int64(len(body)) > limit:
		return read, fmt.Errorf("%w: the response exceeds %d bytes", ErrTooLarge, limit)
	case r.Header.Get(nodeHeader) == "":
		asked := strings.TrimSpace(r.Request.URL.Redacted() + " " + c.describeProxy(r.Request))
		return read, fmt.Errorf("%w: %s returned status %d without a Snakes-Node header", ErrNotSnakes, asked, want)
	}
	return read, nil
}

// nodeHeader has the name of the node that responds. Every node sets it, and no gateway does.
const nodeHeader = "Snakes-Node"

var errIdle = errors.New("timed out waiting for data")

// idleTimer ends a context with errIdle unless data keeps arriving. nil never does.
type idleTimer struct {
	*time.Timer
	timeout time.Duration
	cancel  context.CancelCauseFunc
}

// withIdleTimeout returns a context that ends after timeout without data. 0 means no limit.
func withIdleTimeout(ctx context.Context, timeout time.Duration) (context.Context, *idleTimer) {
	if timeout == 0 {
		return ctx, nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &idleTimer{time.AfterFunc(timeout, func() { cancel(errIdle) }), timeout, cancel}
}

func (t *idleTimer) stop() {
	if t != nil {
		t.Stop()
		t.cancel(nil)
	}
}

// observe returns body, with each successful read restarting the timer.
func (t *idleTimer) observe(body io.ReadCloser) io.ReadCloser {
	if t == nil {
		return body
	}
	return &observedBody{body, t}
}

type observedBody struct {
	io.ReadCloser
	timer *idleTimer
}

// Read implements io.Reader.
func (b *observedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.timer.Reset(b.timer.timeout)
	}
	return n, err
}

// orIdleError returns errIdle if that ended ctx, and err otherwise.
func orIdleError(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, errIdle) {
		return cause
	}
	return err
}
