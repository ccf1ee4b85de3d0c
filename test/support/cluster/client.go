package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// requestDeadline is the timeout of a request. It exceeds every timeout of a node.
const requestDeadline = 15 * time.Second

// retryDeadline is how long Retry repeats a request.
const retryDeadline = 2 * time.Minute

// Response is a node's HTTP response, or the error that prevented it.
type Response struct {
	Status int // 0 if there was no response
	Header http.Header
	Body   string
	Took   time.Duration // from before dialing until the body was read
	Err    error         // why the response is missing or incomplete

	request string // node, method and path, for messages
}

// newClient returns a client that opens a connection for each request, as curl does, follows no
// redirects and uses no proxy from the environment.
func newClient(dial func(ctx context.Context, network, address string) (net.Conn, error)) *http.Client {
	return &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true, DisableCompression: true, DialContext: dial},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       requestDeadline,
	}
}

// dial connects to the node like a client on the same machine.
func (n *Node) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if n.cluster.options.Secret {
		// The loopback address works even if the test has removed the node's other address.
		address = net.JoinHostPort("127.0.0.1", strconv.Itoa(n.Port))
	}
	return n.namespace.dial(ctx, network, address)
}

// Dial opens a connection from the node's machine to any address.
func (n *Node) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return n.namespace.dial(ctx, network, address)
}

// NewClient returns a client for this node that reuses connections, for generating load. It has no
// timeout. The caller must close its idle connections.
func (n *Node) NewClient() *http.Client { return newLoadClient(n.dial) }

// NewClient is like [Node.NewClient] for all nodes. It connects from each node's own machine, so
// Cut does not affect it.
func (c *Cluster) NewClient() *http.Client {
	return newLoadClient(func(ctx context.Context, network, address string) (net.Conn, error) {
		for _, n := range c.nodes {
			if n.Addr() == address {
				return n.dial(ctx, network, address)
			}
		}
		return nil, fmt.Errorf("no node has the address %s", address)
	})
}

func newLoadClient(dial func(ctx context.Context, network, address string) (net.Conn, error)) *http.Client {
	c := newClient(dial)
	c.Timeout = 0
	t := c.Transport.(*http.Transport)
	t.DisableKeepAlives = false
	t.MaxIdleConnsPerHost = 64
	return c
}

// Put writes value under key. key may have a query: "foo?w=2".
func (n *Node) Put(key, value string) Response { return n.Do(http.MethodPut, "/"+key, value) }

// Get reads key, which may have a query.
func (n *Node) Get(key string) Response { return n.Do(http.MethodGet, "/"+key, "") }

// Delete deletes key, which may have a query.
func (n *Node) Delete(key string) Response { return n.Do(http.MethodDelete, "/"+key, "") }

// Do sends a request. headers have the form "Name: value". It is safe for concurrent use.
func (n *Node) Do(method, pathAndQuery, body string, headers ...string) Response {
	req, err := http.NewRequest(method, "http://"+n.Addr()+pathAndQuery, strings.NewReader(body))
	if err != nil {
		return Response{Err: err, request: n.String()}
	}
	if n.cluster.options.Protected {
		req.URL.Scheme = "https"
	}
	if n.cluster.options.Protected || n.cluster.options.Password {
		req.Header.Set("Authorization", "Bearer "+adminToken)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ":")
		req.Header.Set(name, strings.TrimSpace(value))
	}
	return n.Send(req)
}

// Retry is like Do, but repeats the request while the status is 503, as it is while a disk or the
// CPU stalls for seconds. The request must be idempotent. After two minutes, Retry returns the last
// response.
func (n *Node) Retry(method, pathAndQuery, body string, headers ...string) Response {
	for start := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		r := n.Do(method, pathAndQuery, body, headers...)
		if r.Status != http.StatusServiceUnavailable || time.Since(start) > retryDeadline {
			return r
		}
	}
}

// Send sends a request that the caller has built for this node's address. It is safe for concurrent
// use.
func (n *Node) Send(req *http.Request) Response {
	start := time.Now()
	r := Response{request: fmt.Sprintf("%s: %s %s", n, req.Method, req.URL.RequestURI())}
	response, err := n.client.Do(req)
	if err != nil {
		r.Err = err
		r.Took = time.Since(start)
		return r
	}
	r.read(response, start)
	return r
}

// SendRaw sends text over a new connection, with each newline replaced by CRLF, and reads one
// response. It is meant for requests that net/http would not send, and is safe for concurrent use.
func (n *Node) SendRaw(text string) Response {
	line, _, _ := strings.Cut(text, "\n")
	r := Response{request: fmt.Sprintf("%s: %s", n, line)}
	start := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), requestDeadline)
	defer cancel()
	conn, err := n.dial(ctx, "tcp", n.Addr())
	if err != nil {
		r.Err = err
		return r
	}
	defer conn.Close()
	_, writeErr := io.WriteString(conn, strings.ReplaceAll(text, "\n", "\r\n"))
	deadlineErr := conn.SetReadDeadline(start.Add(requestDeadline))
	method, _, _ := strings.Cut(line, " ")
	response, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: method})
	if err != nil {
		// A write error only matters without a response, because a node may respond before it has
		// read the whole request.
		r.Err = errors.Join(writeErr, deadlineErr, err)
		return r
	}
	r.read(response, start)
	return r
}

func (r *Response) read(response *http.Response, start time.Time) {
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	r.Status = response.StatusCode
	r.Header = response.Header
	r.Body = string(body)
	r.Took = time.Since(start)
	if err != nil {
		r.Err = fmt.Errorf("read the body of a response with status %d: %w", response.StatusCode, err)
	}
}

// String formats the request and its response in one line.
func (r Response) String() string {
	took := r.Took.Round(time.Millisecond)
	if r.Err != nil {
		return fmt.Sprintf("%s: no response after %v: %v", r.request, took, r.Err)
	}
	body := r.Body
	if len(body) > 300 {
		body = body[:300] + "..."
	}
	return fmt.Sprintf("%s: %d %q after %v", r.request, r.Status, body, took)
}

// Expect returns an error unless the response has this status and, if a body is given, exactly that
// body.
func (r Response) Expect(status int, body ...string) error {
	if r.Err != nil || r.Status != status {
		return fmt.Errorf("%s, want %d", r, status)
	}
	if len(body) > 0 && r.Body != body[0] {
		return fmt.Errorf("%s, want the body %q", r, body[0])
	}
	return nil
}

// Problem is the body of an error response, see node/docs/reference/api.md.
type Problem struct {
	Type      string `json:"type"`
	Title     string `json:"title"`
	Status    int    `json:"status"`
	Detail    string `json:"detail"`
	Node      string `json:"node"`
	RequestID string `json:"request_id"`

	// The remaining fields are only set in quorum errors. Written is false or "unknown".
	Need    *int `json:"need"`
	Alive   *int `json:"alive"`
	Known   *int `json:"known"`
	Acks    *int `json:"acks"`
	Written any  `json:"written"`
}

// ExpectProblem returns an error unless the response is a well-formed problem with this status and
// one of these codes. It also returns the decoded problem, or the zero value if there is none.
func (r Response) ExpectProblem(status int, codes ...string) (Problem, error) {
	if err := r.Expect(status); err != nil {
		return Problem{}, err
	}
	contentType := r.Header.Get("Content-Type")
	if media, _, err := mime.ParseMediaType(contentType); err != nil || media != "application/problem+json" {
		return Problem{}, fmt.Errorf("%s: Content-Type %q, want application/problem+json", r, contentType)
	}
	if strings.Count(r.Body, "\n") != 1 || !strings.HasSuffix(r.Body, "\n") {
		return Problem{}, fmt.Errorf("%s, want one line and a newline", r)
	}
	var p Problem
	if err := json.Unmarshal([]byte(r.Body), &p); err != nil {
		return Problem{}, fmt.Errorf("%s: %w", r, err)
	}
	if p.Status != status || p.Title == "" || p.Detail == "" || p.Node == "" || p.RequestID == "" {
		return p, fmt.Errorf("%s, want status %d and title, detail, node and request_id", r, status)
	}
	for _, code := range codes {
		if p.Type == "urn:snakes:error:"+code {
			return p, nil
		}
	}
	return p, fmt.Errorf("%s, want type urn:snakes:error: and one of %v", r, codes)
}

// Members is the response of /-/members, see node/docs/reference/api.md.
type Members struct {
	Cluster  string `json:"cluster"`
	Self     string `json:"self"`
	Known    int    `json:"known"`
	Alive    int    `json:"alive"`
	Quorum   int    `json:"quorum"`
	Writable bool   `json:"writable"`
	// Tombstones is the number of tombstones on the responding node.
	Tombstones int      `json:"tombstones"`
	Members    []Member `json:"members"`
}

// Member is the responding node's view of one member.
type Member struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Address   string    `json:"address"`
	State     string    `json:"state"`
	Version   string    `json:"version"`
	Since     time.Time `json:"since"`
	RTT       float64   `json:"rtt_ms"`
	ClockSkew float64   `json:"clock_skew_ms"`
	Keys      int       `json:"keys"`
	Behind    int       `json:"behind"`
	Synced    bool      `json:"synced"`
	// Learner means that the member is not counted in Known yet.
	Learner bool `json:"learner"`
	// Blocks is the number of tombstones that the responding node cannot purge because of this
	// member.
	Blocks int `json:"blocks"`
	// Progress is nil unless the member is catching up.
	Progress *Progress `json:"progress"`
}

// Progress counts the keys that a member has pulled while catching up, and the keys on offer.
type Progress struct {
	Pulled  int `json:"pulled"`
	Offered int `json:"offered"`
}

// Find returns the member that is node n, by its name or, if it has none, by its address.
func (m Members) Find(n *Node) (Member, bool) {
	for _, member := range m.Members {
		if n.Name != "" && member.Name == n.Name || n.Name == "" && member.Address == n.Addr() {
			return member, true
		}
	}
	return Member{}, false
}

// Me returns the member that sent the response.
func (m Members) Me() (Member, bool) {
	for _, member := range m.Members {
		if member.Name == m.Self {
			return member, true
		}
	}
	return Member{}, false
}

// String returns the members and their states in one line.
func (m Members) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "known=%d alive=%d writable=%t tombstones=%d", m.Known, m.Alive, m.Writable, m.Tombstones)
	for _, member := range m.Members {
		fmt.Fprintf(&b, " %s@%s=%s", member.Name, member.Address, member.State)
		if member.Blocks > 0 {
			fmt.Fprintf(&b, "(blocks %d)", member.Blocks)
		}
		if !member.Synced {
			b.WriteString("(not synced)")
		}
	}
	return b.String()
}

// Members returns the members as the node sees them.
func (n *Node) Members() (Members, error) {
	var m Members
	err := n.getJSON("/-/members", &m)
	return m, err
}

// Digest is the response of /-/digest, see node/docs/reference/api.md.
type Digest struct {
	Digest string            `json:"digest"`
	Keys   int               `json:"keys"`
	Seen   map[string]string `json:"seen"`
}

// Digest returns the digest of the live keys of the node.
func (n *Node) Digest() (Digest, error) {
	var d Digest
	err := n.getJSON("/-/digest", &d)
	return d, err
}

func (n *Node) getJSON(path string, into any) error {
	r := n.Do(http.MethodGet, path, "")
	if err := r.Expect(http.StatusOK); err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(r.Body), into); err != nil {
		return fmt.Errorf("%s: %w", r, err)
	}
	return nil
}
