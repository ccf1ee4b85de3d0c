package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/inprocess"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/health/status"
	"github.com/protocol7/snakes/node/sleep"
)

// pollInterval is how often a Server checks the state that a caller waits for.
const pollInterval = 50 * time.Millisecond

// ErrStopped matches the errors of [Start], of the methods of [Server] and of its client if the node
// has stopped. The error also wraps the reason, if there is one.
var ErrStopped = wire.ErrStopped

// Server is a node that runs in the background of an application. It is safe for concurrent use.
//
// Its errors, and those of its client, name the fields of [Config] instead of command-line flags.
type Server struct {
	node   atomic.Pointer[Node] // replaced when the node restarts itself; nil once it has stopped
	conns  chan net.Conn        // carries in-process connections to whichever node has the port
	http   *http.Client
	client *client.Client

	stop context.CancelFunc
	left chan struct{} // closed when the node has left its cluster
	done chan struct{}

	err         error  // the result of Serve; set before done is closed
	lastAddress string // set before node becomes nil
}

// Start runs a node in the background like [Serve], and returns once the node has loaded its data and
// opened its port. ctx limits only that wait. The node may still be joining its cluster, so call
// [Server.WaitReady] before the first request. The caller must call [Server.Close].
//
// The error wraps a [*UsageError] if cfg is invalid.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	running, stop := context.WithCancel(context.Background())
	s := &Server{conns: make(chan net.Conn), stop: stop, left: make(chan struct{}), done: make(chan struct{})}
	s.createClient()
	opened := make(chan struct{})
	var obstacle error // why the last attempt to open the node has failed; valid once s.done is closed
	hooks := serveHooks{inProcess: s.conns, onLeft: func() { close(s.left) }}
	hooks.onOpen = func(n *Node, err error) {
		obstacle = err
		if err == nil && s.node.Swap(n) == nil {
			close(opened)
		}
	}
	go func() { s.finish(cfg.nameFields(serveWith(running, cfg, hooks))) }()
	select {
	case <-opened:
		return s, nil
	case <-s.done:
		if s.err != nil {
			return nil, s.err
		}
		return nil, cfg.nameFields(errors.Join(ErrStopped, obstacle))
	case <-ctx.Done():
		err := s.Close()
		return nil, cfg.nameFields(errors.Join(ctx.Err(), obstacle, err))
	}
}

// finish records that the node has stopped, and releases its memory even if the application keeps s.
func (s *Server) finish(err error) {
	s.stop()
	s.err = err
	if n := s.node.Load(); n != nil {
		s.lastAddress = n.Address()
		s.node.Store(nil)
	}
	s.client.Close()
	close(s.done)
}

// stoppedError returns the error for a call after s.done was closed.
func (s *Server) stoppedError() error {
	if s.err == nil {
		return ErrStopped
	}
	return fmt.Errorf("%w: %w", ErrStopped, s.err)
}

// Address returns the HOST:PORT at which other nodes and clients reach the node, as for [Config].Join.
// It may change while the node runs.
func (s *Server) Address() string {
	if n := s.node.Load(); n != nil {
		return n.Address()
	}
	return s.lastAddress
}

// Client returns a client that calls this node within the process, with the admin role. It needs no
// token or certificate, uses no socket, and does not have to be closed. All calls return the same
// client. Logs and metrics show its requests under the token name "in-process".
//
// The client does not fail over to other nodes. While the node restarts itself to rejoin its cluster,
// requests fail as during any restart, and watches and locks resume afterwards. [client.Client.Survey]
// and [client.Client.Others] contact other nodes over the network, without a token.
func (s *Server) Client() *client.Client { return s.client }

// WaitReady waits until the node has joined its cluster, has caught up and can reach a majority, as
// reported by GET /-/ready. If ctx is done first, the error matches ctx.Err() and states why the node
// is not ready.
func (s *Server) WaitReady(ctx context.Context) error {
	reason := errors.New("it has not responded yet")
	for pause := time.Millisecond; ; pause = min(2*pause, pollInterval) {
		switch err := s.checkReady(ctx); {
		case err == nil:
			return nil
		case errors.Is(err, ErrStopped):
			return s.stoppedError()
		case ctx.Err() == nil:
			reason = err
		}
		if sleep.For(ctx, pause) != nil {
			return fmt.Errorf("the node is not ready: %v: %w", reason, ctx.Err())
		}
	}
}

// checkReady returns the reason why the node is not ready. It sends a request because the node that responds
// may be a stand-in, such as the one that waits for a full disk.
func (s *Server) checkReady(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, inProcessURL+"/-/ready", nil)
	if err != nil {
		return err
	}
	response, err := s.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode == http.StatusOK {
		return err
	}
	var reasons []string
	for line := range strings.Lines(string(body)) {
		mark, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		// Later checks usually fail because of the first one. A remark may name a network problem.
		if mark == "[-]" && reasons == nil || mark == "[!]" {
			reasons = append(reasons, text)
		}
	}
	return errors.New(inprocess.NameFields(cmp.Or(strings.Join(reasons, "; "), response.Status)))
}

// WatchMembers returns an iterator over this node's view of the cluster. It yields all nodes
// immediately, and again whenever one joins, is removed, or changes its state, role, name or address.
// Changes in quick succession, or while the loop's body runs, are combined. The iteration ends when
// ctx is done or the node has stopped.
//
// The nodes are sorted by name and include this one, replicas, and members that are down. The caller
// owns each slice. Measurements such as RTT and Keys are zero; [client.Client.Members] has them.
func (s *Server) WatchMembers(ctx context.Context) iter.Seq[[]client.Member] {
	return func(yield func([]client.Member) bool) {
		var seen *membership.Snapshot
		var last []client.Member
		for n := s.node.Load(); n != nil && ctx.Err() == nil; n = s.node.Load() {
			if snapshot := n.membership.Snapshot(); snapshot != seen {
				members := status.Members(snapshot)
				if !slices.EqualFunc(members, last, hasSameState) && !yield(slices.Clone(members)) {
					return
				}
				seen = snapshot
				last = members
			}
			_ = sleep.For(ctx, pollInterval) // the loop's condition checks ctx
		}
	}
}

func hasSameState(a, b client.Member) bool {
	return a.ID == b.ID && a.State == b.State && a.Role == b.Role && a.Name == b.Name && a.Address == b.Address
}

// Leave permanently removes the node from its cluster once the other members have its data, and then
// closes the server. Use it for an instance that will not return, and [Server.Close] for a restart.
//
// If the node cannot leave, it keeps running and the error states why. For example, the only member
// of a cluster gets [client.ErrConflict]. If ctx is done first, the node continues to leave until it is
// closed.
func (s *Server) Leave(ctx context.Context) error {
	n := s.node.Load()
	_, err := s.client.Leave(ctx)
	for err == nil && !sleep.IsClosed(s.left) {
		err = sleep.For(ctx, pollInterval)
		if sleep.IsClosed(s.done) {
			err = s.stoppedError()
		} else if current := s.node.Load(); current != nil && current != n {
			err = errors.New("leave: the node has restarted itself; retry when it is ready")
		} else if reason := n.leaver.StayReason(); reason != "" {
			err = fmt.Errorf("leave: %w: %s", client.ErrConflict, inprocess.NameFields(reason))
		}
	}
	if sleep.IsClosed(s.left) {
		return s.Close()
	}
	return err
}

// Done returns a channel that is closed when the node has stopped, because it was closed, has left its
// cluster or has failed. [Server.Close] then returns the reason for a failure.
func (s *Server) Done() <-chan struct{} { return s.done }

// Close shuts the node down gracefully, as described at [Config].DrainTimeout. The node remains a member
// of its cluster, unless that exceeds [Config].ClusterSize. Close returns the error with which the node has
// stopped, if any. It may be called more than once.
func (s *Server) Close() error {
	s.stop()
	<-s.done
	return s.err
}
