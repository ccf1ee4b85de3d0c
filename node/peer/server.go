package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// replica carries out the requests of other nodes.
type replica interface {
	HandlePromises(fences []replication.PromiseRequest) []replication.Outcome
	Write(records []replication.Record) []replication.Outcome
	Lookup(key string) (replication.Meta, error)
	Fetch(key string) (replication.Record, error)
	Reported() []replication.Reported
	Buckets() []uint64
	Contents(buckets []int) []replication.Held
	Range(span replication.Span) (replication.Stretch, error)
	// OpenPull and NextPage let other nodes pull what they lack.
	OpenPull(from string, theirs *seen.Set) (replication.Pull, error)
	NextPage(pull, from uint64) (replication.Page, error)
}

// rosterServer is this node's copy of the roster, as a Server uses it.
type rosterServer interface {
	Roster
	// Admit returns an error if the node may not send requests: membership.ErrRemoved,
	// ErrOtherCluster or ErrDuplicateID.
	Admit(ctx context.Context, hello membership.Hello) error
	// HandleMessage answers a message between memberships, which may arrive twice, and decides
	// itself which nodes may send it.
	HandleMessage(ctx context.Context, hello membership.Hello, message []byte) ([]byte, error)
}

// ServerConfig configures a Server. All fields except the last one are required.
type ServerConfig struct {
	Self    string // the node id
	Replica replica
	Roster  rosterServer
	Clock   *version.Clock
	// Exchange gets the status of another node and returns that of this one.
	Exchange func(from string, theirs replication.Status) replication.Status
	// Sentinel responds to a message that another node has sent with Client.SendSentinel.
	Sentinel func(ctx context.Context, message []byte) ([]byte, error)
	// View returns the cluster as this node sees it.
	View func() client.Members
	// Between limits the memory for bodies between nodes.
	Between *web.Limiter
	// Ways knows why this node and others cannot reach each other.
	Ways *LinkProber
	// Log gets a line per request on a pipeline at debug level, and one per failure at warn or
	// error.
	Log hclog.Logger

	// PeerOf returns the id that the sender of a connection has proven, or an error. It is nil
	// without a secret; no proof is required then.
	PeerOf func(*tls.ConnectionState) (id string, err error)
}

// Server answers requests of other nodes. It only starts goroutines for requests on pipelines. It
// is safe for concurrent use.
type Server struct {
	ServerConfig
	handlers map[string]handler // by op
	pipelines
}

// NewServer returns a Server. The caller must call End and Close.
func NewServer(config ServerConfig) *Server {
	a := &Server{ServerConfig: config, handlers: make(map[string]handler)}
	r := config.Replica
	a.conns = make(map[net.Conn]struct{})
	handle(a, opWrite, func(w writes) ([]replication.Outcome, error) { return r.Write(w.all), nil })
	handle(a, opLookup, a.lookUp)
	handle(a, opFence, func(fences []replication.PromiseRequest) ([]replication.Outcome, error) {
		return r.HandlePromises(fences), nil
	})
	handle(a, opFetch, r.Fetch)
	handleFrom(a, opPull, a.openPull)
	handle(a, opPage, func(p pageRequest) (replication.Page, error) { return r.NextPage(p.pull, p.from) })
	handleFrom(a, opExchange, func(_ context.Context, from membership.Hello, theirs replication.Status) (replication.Status, error) {
		a.Clock.Observe(theirs.Clock)
		return a.Exchange(from.ID, theirs), nil
	})
	handle(a, opReported, func(nothing) ([]replication.Reported, error) { return r.Reported(), nil })
	handle(a, opBuckets, func(nothing) ([]uint64, error) { return r.Buckets(), nil })
	handle(a, opContents, func(buckets []int) ([]replication.Held, error) { return r.Contents(buckets), nil })
	handle(a, opRange, r.Range)
	handle(a, opMembers, func(nothing) (client.Members, error) { return a.View(), nil })
	handleFrom(a, opConsent, a.handleConsent)
	handleFrom(a, opSentinel, func(ctx context.Context, _ membership.Hello, message []byte) ([]byte, error) {
		return a.Sentinel(ctx, message)
	})
	return a
}

// handler answers one kind of request.
type handler struct {
	// answer returns the body of the answer to body.
	answer  func(ctx context.Context, from membership.Hello, body []byte) ([]byte, error)
	maxBody int64
	// anyNode: the request may come from any node, and answer decides what it gets. Others only
	// come from members of the same cluster, and their answers include what this node knows about
	// the roster.
	anyNode bool
}

// handle registers what answers a message.
func handle[Q, A any](a *Server, m *message[Q, A], answer func(question Q) (A, error)) {
	handleFrom(a, m, func(_ context.Context, _ membership.Hello, question Q) (A, error) { return answer(question) })
}

// handleFrom is handle for an answer that depends on the asking node.
func handleFrom[Q, A any](a *Server, m *message[Q, A], answer func(ctx context.Context, from membership.Hello, question Q) (A, error)) {
	a.handlers[m.op] = handler{func(ctx context.Context, from membership.Hello, body []byte) ([]byte, error) {
		e := m.newExchange()
		defer m.release(e)
		e.codec = codec{data: body}
		m.codeQuestion(&e.codec, &e.question)
		err := e.checkEnd()
		if err == nil {
			e.answer, err = answer(ctx, from, e.question)
		}
		if err != nil {
			return nil, err
		}
		e.codec = codec{writing: true}
		m.codeAnswer(&e.codec, &e.answer)
		return e.data, nil
	}, m.maxQuestion, m.op == opConsent.op}
}

// Routes registers the routes for other nodes. Guard checks them, and their role means nothing.
func (a *Server) Routes(route web.HandleFunc) {
	route(web.PeerPath+pipelineOp, token.Admin, a.servePipeline, http.MethodGet)
	for op, h := range a.handlers {
		route(web.PeerPath+op, token.Admin, a.serve(h), http.MethodPost)
	}
}

// rosterUpdate returns what this node knows about the roster, or nil if stamp stands for the same
// knowledge.
func (a *Server) rosterUpdate(stamp string) []byte {
	if a.Roster.Stamp() == stamp {
		return nil
	}
	return a.Roster.State()
}

// serve returns the handler for requests by HTTP.
func (a *Server) serve(h handler) web.Handler {
	return func(w *web.Response, r *http.Request) error {
		from, admitted, err := a.admitPeer(w, r, h.anyNode)
		if err != nil || !admitted {
			return err
		}
		// Longer than for clients, because a member has a limited number of requests, and no other
		// node can answer them.
		w.MaxWait = replication.DefaultTimeout
		body, err := w.Body(r, h.maxBody, a.Between)
		var answer []byte
		if err == nil {
			answer, err = h.answer(r.Context(), from, body)
		}
		if err == nil {
			err = w.ReserveMemory(r.Context(), a.Between, int64(len(answer)))
		}
		// Only now, so that the answer includes every change that this node has accepted before.
		var update []byte
		if !h.anyNode {
			update = a.rosterUpdate(r.Header.Get(headerRoster))
		}
		if err != nil {
			a.failPeer(w, r, update, err)
			return nil
		}
		return w.Send(http.StatusOK, peerType, appendText(answer, update))
	}
}

// admitPeer returns the node that has sent a request. If the node may not, admitPeer answers the
// request and returns false. It returns an error if the request is not from a node.
func (a *Server) admitPeer(w *web.Response, r *http.Request, anyNode bool) (from membership.Hello, admitted bool, err error) {
	if r.Header.Get(headerProtocol) == "" {
		return from, false, web.Errorf(web.ErrBadHeader, "This path is for requests between nodes, which must have a %s header.", headerProtocol)
	}
	w.Header().Set(headerProtocol, protocol)
	w.Header().Set(headerFrom, a.Self)
	w.Header().Set(headerFormat, ownFormat)
	if from, err = a.parseSender(r.Header); err == nil {
		err = checkFormat(r.Header)
	}
	if err == nil && !anyNode {
		err = a.Roster.Admit(r.Context(), from)
	}
	if err != nil {
		a.failPeer(w, r, nil, err)
		return from, false, nil
	}
	if trouble := a.Ways.recordSource(from.ID, r.RemoteAddr); trouble != "" {
		w.Header().Set(headerTrouble, string(trouble))
	}
	w.PreventEviction()
	return from, true, nil
}

// Guard returns an error if r does not come from the node that it names as its sender. It returns
// nil if there is no secret to prove that with. Only the connection counts, not its content, so a
// proxy cannot forward such requests.
func (a *Server) Guard(w *web.Response, r *http.Request) error {
	if a.PeerOf == nil {
		return nil
	}
	id, err := a.PeerOf(r.TLS)
	if err == nil && id == r.Header.Get(headerFrom) {
		return nil
	}
	// A node with a removed secret learns the reason on its next connection.
	w.Header().Set("Connection", "close")
	return web.Errorf(web.ErrForbidden, "Paths under %s are restricted to nodes that authenticate with the cluster secret.", web.PeerPath)
}

// failPeer answers a request of another node with an error.
func (a *Server) failPeer(w *web.Response, r *http.Request, news []byte, err error) {
	w.Err = err
	w.SendEarly(r, web.Status(err), peerType, encodeError(err, news))
}

// parseSender returns the sender of a request with these headers. It returns an error if the
// request is for another node or uses an unknown protocol.
func (a *Server) parseSender(h http.Header) (membership.Hello, error) {
	if theirs := h.Get(headerProtocol); theirs != protocol {
		return membership.Hello{}, web.Errorf(web.ErrProtocol, "this node uses protocol %s, the requesting node %s", protocol, web.Truncate(theirs))
	}
	// This comes before everything else: addresses are reused, and a write for another node must
	// not count as one for this node.
	if to := h.Get(headerTo); to != a.Self {
		return membership.Hello{}, web.Errorf(web.ErrMisdirected, "this is node %s, not %s", a.Self, web.Truncate(to))
	}
	return parseHello(h)
}

// lookUp answers each key separately, because damage to one says nothing about the others.
func (a *Server) lookUp(keys []string) ([]replication.Outcome, error) {
	outcomes := make([]replication.Outcome, len(keys))
	for i, key := range keys {
		outcomes[i].Current, outcomes[i].Err = a.Replica.Lookup(key)
	}
	return outcomes, nil
}

func (a *Server) openPull(_ context.Context, from membership.Hello, r pullRequest) (replication.Pull, error) {
	// The roster of the other node is sent on with this node's seen set. So every node that has
	// that set knows all nodes from which the other one got records.
	if err := a.Roster.Merge(r.roster); err != nil {
		return replication.Pull{}, fmt.Errorf("merge the requesting node's roster: %w", err)
	}
	return a.Replica.OpenPull(from.ID, r.seen)
}

func (a *Server) handleConsent(ctx context.Context, from membership.Hello, message []byte) ([]byte, error) {
	answer, err := a.Roster.HandleMessage(ctx, from, message)
	if errors.Is(err, membership.ErrBadMessage) {
		err = fmt.Errorf("%w: %w", web.ErrBadMessage, err)
	}
	return answer, err
}
