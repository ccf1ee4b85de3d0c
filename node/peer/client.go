package peer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// callTime limits a call whose context has no deadline.
const callTime = 30 * time.Second

var errNoAddress = errors.New("address is unknown")

// ClientConfig configures a Client. All fields except the last three are required.
type ClientConfig struct {
	// Hello returns how this node identifies itself now.
	Hello func() membership.Hello
	// Addresses returns the HOST:PORT of a node, or false if it is not known.
	Addresses func(id string) (address string, known bool)
	// Roster gets what other nodes know about the roster, and their refusals.
	Roster RosterUser
	// Clock observes the timestamps of answers.
	Clock *version.Clock
	// Identity proves the identity of this node, and verifies that of others. It is nil without a
	// secret; connections are not encrypted then.
	Identity *secret.Identity
	// Waiting is how many bytes of calls a batcher accepts.
	Waiting int64
	// Between limits the memory for answers, in bytes.
	Between *web.Limiter
	// Logger gets messages. Default: none.
	Logger hclog.Logger
	// OnRequest, if not nil, is called after each request to a node, with the reason if there was
	// no answer. It must not block.
	OnRequest func(id, op string, took time.Duration, err error)
	// OnTrouble, if not nil, gets the reason why a node that has answered cannot reach this one, or
	// "" if it can. It must not block.
	OnTrouble func(id, trouble string)
}

// RosterUser is this node's copy of the roster, as a Client uses it.
type RosterUser interface {
	Roster
	// Refused gets the error with which another node has refused a request.
	Refused(err error)
}

// errClosed is returned for calls after Close.
var errClosed = errors.New("this node has stopped sending requests")

// Client sends requests to other nodes, which their Servers answer. It implements
// replication.Peers. errors.Is finds the same errors as on the other node. It is safe for
// concurrent use.
//
// Writes, look-ups, fetches and promises go through batchers, one for each kind and node, so that a
// large value delays no look-up. Everything else is a request of its own. The goroutines of a
// Client send batches and read the answers of pipelines; Close ends them.
type Client struct {
	ClientConfig
	*connections

	ctx    context.Context // of batches, which can outlast their callers; ends with Close
	cancel context.CancelFunc

	mu      sync.Mutex // guards the fields below, and running against Add after Wait
	closed  bool
	links   map[string]*link // by node id; also guards their heading
	running sync.WaitGroup   // calls that begin, batches, and readers of pipelines
}

var _ replication.Peers = (*Client)(nil)

// NewClient returns a Client without connections. The caller must call Close.
func NewClient(config ClientConfig) *Client {
	life, end := context.WithCancel(context.Background())
	return &Client{
		ClientConfig: config, connections: newConnections(config.Identity, config.Logger),
		ctx: life, cancel: end, links: make(map[string]*link),
	}
}

// Close cancels writes, look-ups and fetches in progress and waits for them, makes new ones fail,
// and closes idle connections. Other calls end with their contexts. Closing again does nothing.
func (p *Client) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.cancel()
	p.running.Wait()
	p.CloseIdleConnections()
}

// BeginWrite implements replication.Peers.
func (p *Client) BeginWrite(
	id string, records []replication.Record, until time.Time, answer func([]replication.Outcome, error),
) replication.Call {
	return begin(p, id, answer, func(l *link) replication.Call { return l.writes.start(records, until, answer) })
}

// BeginLookup implements replication.Peers.
func (p *Client) BeginLookup(id, key string, answer func(replication.Meta, error)) replication.Call {
	return begin(p, id, answer, func(l *link) replication.Call {
		return l.lookups.start(key, time.Time{}, func(found replication.Outcome, err error) {
			answer(found.Current, cmp.Or(err, found.Err))
		})
	})
}

// BeginLookupAll implements replication.Peers.
func (p *Client) BeginLookupAll(id string, keys []string, answer func([]replication.Outcome, error)) replication.Call {
	return begin(p, id, answer, func(l *link) replication.Call { return l.probes.start(keys, time.Time{}, answer) })
}

// BeginFetch implements replication.Peers.
func (p *Client) BeginFetch(id, key string, answer func(replication.Record, error)) replication.Call {
	return begin(p, id, answer, func(l *link) replication.Call { return l.fetches.start(key, time.Time{}, answer) })
}

// BeginPromise implements replication.Peers.
func (p *Client) BeginPromise(id string, f replication.PromiseRequest, answer func(replication.Meta, error)) replication.Call {
	return begin(p, id, answer, func(l *link) replication.Call {
		return l.fences.start(f, time.Time{}, func(found replication.Outcome, err error) {
			if errors.Is(found.Err, replication.ErrNotFound) {
				found.Err = nil
			}
			answer(found.Current, cmp.Or(err, found.Err))
		})
	})
}

// begin has start begin a call on the link to node id, unless the client is closed.
func begin[A any](p *Client, id string, answer func(A, error), start func(*link) replication.Call) replication.Call {
	l, err := p.linkTo(id)
	if err != nil {
		answer(*new(A), err)
		return endedCall{}
	}
	defer p.running.Done()
	return start(l)
}

// endedCall is a replication.Call that has ended.
type endedCall struct{}

// Leave implements replication.Call.
func (endedCall) Leave(error) {}

// Silent implements replication.Peers. A call that is in no batcher has left it since the call
// began. If a batcher has got an answer since, that was the answer to this call, or the call is
// only slow.
func (p *Client) Silent(id string, since time.Time) bool {
	l, err := p.linkTo(id)
	if err != nil {
		return false // this node is closing, which says nothing about others
	}
	defer p.running.Done()
	idle := true
	for _, b := range []interface{ activity() (int, time.Time) }{&l.writes, &l.lookups, &l.probes, &l.fetches, &l.fences} {
		batches, answered := b.activity()
		if batches > 0 && answered.Before(since) {
			return true
		}
		idle = idle && batches == 0 && answered.Before(since)
	}
	return idle
}

// linkTo returns the link to node id for a new call. The caller must call p.running.Done.
func (p *Client) linkTo(id string) (*link, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, notSent(errClosed)
	}
	p.running.Add(1)
	l := p.links[id]
	if l == nil {
		l = p.newLink(id)
		p.links[id] = l
	}
	return l, nil
}

// OpenPull implements replication.Peers.
func (p *Client) OpenPull(ctx context.Context, id string, mine *seen.Set) (replication.Pull, error) {
	return ask(ctx, p, opPull, id, pullRequest{mine, p.Roster.State()})
}

// NextPage implements replication.Peers.
func (p *Client) NextPage(ctx context.Context, id string, pull, from uint64) (replication.Page, error) {
	return ask(ctx, p, opPage, id, pageRequest{pull, from})
}

// Exchange implements replication.Peers.
func (p *Client) Exchange(ctx context.Context, id string, mine replication.Status) (replication.Status, error) {
	return ask(ctx, p, opExchange, id, mine)
}

// Reported implements replication.Peers.
func (p *Client) Reported(ctx context.Context, id string) ([]replication.Reported, error) {
	return ask(ctx, p, opReported, id, nothing{})
}

// Range implements replication.Peers.
func (p *Client) Range(ctx context.Context, id string, span replication.Span) (replication.Stretch, error) {
	return ask(ctx, p, opRange, id, span)
}

// Members returns what node id sees of the cluster, as it answers GET /-/members.
func (p *Client) Members(ctx context.Context, id string) (client.Members, error) {
	return ask(ctx, p, opMembers, id, nothing{})
}

// IsNode reports whether a node answers at an address. It returns true if that cannot be determined
// in time. All answers of nodes have their names, even refusals.
func (p *Client) IsNode(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/-/healthy", nil)
	if err != nil {
		return false
	}
	response, err := p.RoundTrip(request)
	if err != nil {
		return ctx.Err() != nil // if there was time left, the answer was not HTTP
	}
	defer response.Body.Close()
	return response.Header.Get("Snakes-Node") != ""
}

// Send implements membership.Link. It sends a message between memberships to node id at address,
// HOST:PORT, and returns the answer. The message may arrive twice.
func (p *Client) Send(ctx context.Context, id, address string, message []byte) ([]byte, error) {
	return askAt(ctx, p, opConsent, id, address, message)
}

// Identify implements membership.Link. Without a secret it sends a request that names no receiver:
// the node refuses it, and the refusal has the node's id.
func (p *Client) Identify(ctx context.Context, address string) (string, error) {
	if p.identity != nil {
		return p.identifyNode(ctx, address)
	}
	response, err := p.RoundTrip(p.newRequest(ctx, http.MethodPost, "", address, opConsent.op, http.NoBody))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	id := response.Header.Get(headerFrom)
	if !isHexadecimal(id) || len(id) != 32 {
		return "", fmt.Errorf("%w: status %d is not a valid response from a node", web.ErrBadMessage, response.StatusCode)
	}
	return id, nil
}

// ask is askAt with the known address of node id.
func ask[Q, A any](ctx context.Context, p *Client, m *message[Q, A], id string, question Q) (answer A, err error) {
	address, known := p.Addresses(id)
	if !known {
		return answer, fmt.Errorf("%s at node %s: %w", m.op, id, errNoAddress)
	}
	return askAt(ctx, p, m, id, address, question)
}

// askAt sends a question to node id and returns the answer, which is zero after an error. When it
// returns, this node has merged what the other one knows about the roster, whether the answer was
// an error or not, and the clock has observed the timestamps of the answer.
func askAt[Q, A any](ctx context.Context, p *Client, m *message[Q, A], id, address string, question Q) (answer A, err error) {
	e := m.newExchange()
	defer m.release(e)
	e.codec = codec{writing: true}
	e.question = question
	m.codeQuestion(&e.codec, &e.question)
	r := request{op: m.op, id: id, address: address, body: e.data, maxAnswer: m.maxAnswer}
	if err := p.send(ctx, &r, &e.codec, func() { m.codeAnswer(&e.codec, &e.answer) }); err != nil {
		return answer, fmt.Errorf("%s at node %s (%s): %w", m.op, id, address, err)
	}
	return e.answer, nil
}

// request is a request to a node.
type request struct {
	op, id, address string
	body            []byte
	maxAnswer       int64 // bytes
	reserved        int64 // memory for the answer, taken from Between
}

// send sends a request, and lets decode read the answer from c.
func (p *Client) send(ctx context.Context, r *request, c *codec, decode func()) error {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTime)
		defer cancel()
	}
	defer func() { p.Between.Release(r.reserved) }() // after the answer is decoded
	began := time.Now()
	answer, status, repeated, err := p.roundTrip(ctx, r)
	if p.OnRequest != nil {
		p.OnRequest(r.id, r.op, time.Since(began), err)
	}
	if err != nil {
		return err
	}
	*c = codec{data: answer, clock: p.Clock, repeated: repeated}
	err = p.parseAnswer(r.op, c, status, decode)
	if repeated { // a refusal may only be that of the second attempt
		err = maybeDone(err)
	}
	return err
}

// maybeDone returns the error for a request that the other node may have carried out, although err
// says that it was not sent.
func maybeDone(err error) error {
	if errors.Is(err, replication.ErrNotSent) {
		return fmt.Errorf("%w: %v", replication.ErrUnheard, err)
	}
	return err
}

// roundTrip sends a request by pipeline, if there is one for its kind and it works, and otherwise
// by post. repeated reports that the request may have arrived twice: a pipeline broke before the
// answer, or net/http has repeated the request.
func (p *Client) roundTrip(ctx context.Context, r *request) (answer []byte, status int, repeated bool, err error) {
	pipe := p.pipeFor(r.id, r.op)
	if pipe != nil {
		answer, status, err = p.sendPiped(ctx, pipe, r)
		if ctx.Err() != nil || !errors.Is(err, errNoPipeline) {
			return answer, status, false, err
		}
	}
	var trips atomic.Int32
	if errors.Is(err, errNoAnswer) {
		trips.Add(1)
	}
	if pipe != nil { // for other requests it does not matter
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { trips.Add(1) }})
	}
	answer, status, err = p.post(ctx, r)
	return answer, status, trips.Load() > 1, err
}

// pipeFor returns the pipe for requests of kind op to node id, or nil if they do not use pipelines.
func (p *Client) pipeFor(id, op string) *pipe {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.links[id]
	switch {
	case l == nil:
		return nil
	case op == opWrite.op:
		return &l.writePipe
	case op == opLookup.op, op == opFence.op:
		return &l.lookupPipe
	}
	return nil
}

// post sends a request by HTTP and returns the body and the status of the answer.
func (p *Client) post(ctx context.Context, r *request) ([]byte, int, error) {
	// RoundTrip follows no redirects.
	response, err := p.RoundTrip(p.newRequest(ctx, http.MethodPost, r.id, r.address, r.op, bytes.NewReader(r.body)))
	if err != nil {
		return nil, 0, err
	}
	defer response.Body.Close()
	if err := sentBy(response, r.id); err != nil {
		return nil, 0, err
	}
	if err := checkFormat(response.Header); err != nil {
		p.logger.Warn("node runs an incompatible release", "id", r.id, "address", r.address, "error", err)
		return nil, 0, err
	}
	if p.OnTrouble != nil {
		p.OnTrouble(r.id, response.Header.Get(headerTrouble))
	}
	reserve := func(n int64) error {
		err := p.Between.Acquire(ctx, n)
		if err == nil {
			r.reserved = n
		}
		return err
	}
	answer, err := web.ReadBounded(response.Body, response.ContentLength, r.maxAnswer, reserve)
	if err != nil {
		return nil, 0, fmt.Errorf("read response: %w", maybeDone(err))
	}
	return answer, response.StatusCode, nil
}

// newRequest returns an HTTP request to node id. Its headers must not be changed.
func (p *Client) newRequest(ctx context.Context, method, id, address, op string, body io.Reader) *http.Request {
	r, _ := http.NewRequestWithContext(ctx, method, "", body) // fails only for an invalid method or URL
	r.URL, r.Host, r.Header = p.url(id, address, web.PeerPath+op), address, p.headers(id)
	return r
}

// heading is the cached headers of requests to one node, which rarely change.
type heading struct {
	hello   membership.Hello
	stamp   string
	headers http.Header // must not be changed
}

// headers returns the headers of a request to node id. The caller must not change them.
func (p *Client) headers(id string) http.Header {
	hello := p.Hello()
	stamp := p.Roster.Stamp()
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.links[id]
	if l != nil && l.heading.hello == hello && l.heading.stamp == stamp {
		return l.heading.headers
	}
	headers := http.Header{
		"Content-Type": {peerType},
		// A header that is present but empty is not sent, but tells net/http that this request may
		// be repeated. A peer that has restarted has closed the idle connections here, and that
		// must not look like a failure.
		"Idempotency-Key": {},
		"User-Agent":      {}, // omitted, because it has no information
	}
	headers.Set(headerProtocol, protocol)
	headers.Set(headerFormat, ownFormat)
	headers.Set(headerTo, id)
	headers.Set(headerRoster, stamp)
	setHello(headers, hello)
	if l != nil {
		l.heading = heading{hello, stamp, headers}
	}
	return headers
}

// parseAnswer lets decode read the answer to op from c, and merges its roster. If the disk refuses
// new learners, the node still knows which rosters to count in, so the request succeeds. The
// exception is a pull: it requires durable knowledge of all nodes to which the other node may have
// given records.
func (p *Client) parseAnswer(op string, c *codec, status int, decode func()) error {
	var theirs error
	if status == http.StatusOK {
		decode()
	} else if codeError(c, &theirs); theirs == nil {
		c.fail("status %d without an error", status)
	}
	var state []byte
	codeBytes(c, &state)
	if err := c.checkEnd(); err != nil {
		return err
	}
	if len(state) > 0 {
		if err := p.Roster.Merge(state); err != nil && (op == opPull.op || !errors.Is(err, membership.ErrNotEnrolled)) {
			return fmt.Errorf("merge roster: %w", err)
		}
	}
	if theirs != nil {
		p.Roster.Refused(theirs)
	}
	return theirs
}
