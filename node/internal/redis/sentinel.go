package redis

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/health/status"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/sentinel"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

const (
	// hangUpDelay is the wait before a node closes a connection instead of naming a master. phpredis
	// reconnects to the same node if the connection closes before it starts to wait for the reply.
	hangUpDelay = 50 * time.Millisecond
	// lateLifetime limits a connection that was opened while the node shuts down.
	lateLifetime = time.Second
	// replyGrace is how long a client may need to read a reply that has been sent.
	replyGrace = 50 * time.Millisecond
	// maxHandover limits Server.AwaitReplies.
	maxHandover = time.Second
	// switchTime is how long Sentinel clients may need to learn of a new master.
	switchTime = time.Second
)

// SentinelConfig lets a Server act as a Redis Sentinel.
type SentinelConfig struct {
	// MasterName is the name of the cluster, and Self the id of this node.
	MasterName, Self string
	// Master returns the member that clients should use. See sentinel.Elector.Master.
	Master func() (sentinel.Member, error)
	// Members returns the members that count toward a majority.
	Members func() []sentinel.Member
}

// sentinelSession is the Sentinel state of a session. It implements command.Sentinel.
type sentinelSession struct {
	session *session
	// subscriber is nil while the connection has no subscriptions to Sentinel events.
	subscriber *subscriber
	hasAsked   bool // the client has sent SENTINEL
	// hasSentClient is set by CLIENT, and isDataClient by any other command that lacks
	// command.ForSentinels.
	hasSentClient, isDataClient bool
}

// noteCommand records a command of the client, even one that is rejected later.
func (s *sentinelSession) noteCommand(cmd *command.Command) {
	if cmd.Has(command.ConfiguresClient) {
		s.hasSentClient = true
	} else {
		s.isDataClient = s.isDataClient || !cmd.Has(command.ForSentinels)
	}
}

// IsOnlySentinel implements command.Sentinel.
func (s *sentinelSession) IsOnlySentinel() bool {
	if purpose := s.session.client.Purpose; purpose != command.Undeclared {
		return purpose == command.ForSentinel
	}
	return s.hasAsked && !s.isDataClient && !s.hasSentClient
}

// sourcesOfStar reports whether the pattern * receives Sentinel events and published messages on a
// connection that has not declared its purpose.
func (s *sentinelSession) sourcesOfStar() (events, messages bool) {
	client := &s.session.client
	switch {
	case s.isDataClient:
		return false, true
	case s.IsOnlySentinel(), strings.HasPrefix(client.Library, "Lettuce"):
		// Lettuce subscribes to * on its Sentinel connections, and sends no SENTINEL command on them.
		return true, false
	}
	// Early releases of Lettuce 6 use RESP3 without reporting their name.
	return s.hasAsked || client.Library == "" && client.Protocol == 3, true
}

// MasterName implements command.Sentinel.
func (s *sentinelSession) MasterName() string { return s.session.server.config.Sentinel.MasterName }

// Master implements command.Sentinel. There is no reply that makes every library try the next
// Sentinel, but all of them do so after a disconnect.
func (s *sentinelSession) Master() (command.Peer, bool) {
	s.hasAsked = true
	return s.findMaster()
}

func (s *sentinelSession) findMaster() (command.Peer, bool) {
	// The lookup waits for AwaitReplies, which must not wait for this connection in turn.
	s.session.isBusy.Store(false)
	defer s.session.isBusy.Store(true)
	master, err := s.session.server.config.Sentinel.Master()
	if err != nil {
		log := s.session.server.config.Log
		log.Debug("closing a Sentinel connection", "client", s.session.client.Addr, "error", err)
		time.Sleep(hangUpDelay)
		s.session.conn.CloseAfterReplies()
	}
	return command.Peer{ID: master.ID, Address: master.Address}, err == nil
}

// Sentinels implements command.Sentinel.
func (s *sentinelSession) Sentinels() (others []command.Peer, quorum int) {
	config := &s.session.server.config.Sentinel
	members := config.Members()
	for _, m := range members {
		if m.ID != config.Self {
			others = append(others, command.Peer{ID: m.ID, Address: m.Address, IsDown: !m.Live})
		}
	}
	return others, len(members)/2 + 1
}

// checkContext returns an error if the state of the connection does not allow cmd.
func (s *session) checkContext(cmd *command.Command) error {
	switch {
	case cmd.Flags&command.NoMulti != 0 && s.transaction.isOpen():
		return errreply.Error("ERR Command not allowed inside a transaction")
	case s.subscriptions.IsSubscribed() && s.client.Protocol == 2 && !cmd.Has(command.WhileSubscribed):
		return errreply.Error("ERR Can't execute '" + cmd.Name +
			"': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	}
	return nil
}

// refuseLate replies to a command that a node does not execute while it shuts down, and closes the
// connection. No command of the connection has written, so the client may retry all of them.
func (s *session) refuseLate() {
	s.completeCalls(true)
	s.conn.Reply(errreply.ForRead(replication.ErrClosed))
	s.conn.CloseAfterReplies()
}

// serveLate serves a connection that was opened while the node shuts down, so that a client which
// knows only this node can still find the next master. The shutdown does not wait for it.
func (s *Server) serveLate(session *session) {
	session.isLate = true
	defer time.AfterFunc(lateLifetime, session.drain).Stop()
	s.run(session)
}

// closeIfNotReady ends the connection if reply is TRYAGAIN and the node is not ready. Most libraries
// look for another node only after a disconnect. An overloaded node is ready and keeps its clients, and
// so does a node that only waits for its warm-up.
func (s *session) closeIfNotReady(reply resp.Reply) {
	isTryAgain := reply.Kind == resp.Error && bytes.HasPrefix(reply.Text, []byte("TRYAGAIN "))
	if !isTryAgain || s.draining.Err() != nil {
		return
	}
	if err := s.server.config.Ready(); err != nil && !errors.Is(err, status.ErrWarmingUp) {
		s.drain()
	}
}

// AwaitReplies waits until the clients of all ending connections have had time to read their last
// replies. It returns after a second at most, or when ctx is done.
func (s *Server) AwaitReplies(ctx context.Context) {
	s.switchEnd.Store(new(time.Now().Add(maxHandover + switchTime)))
	defer func() { s.switchEnd.Store(new(time.Now().Add(switchTime))) }()
	ctx, cancel := context.WithTimeout(ctx, maxHandover)
	defer cancel()
	// A connection can appear idle just before it starts its last batch, so one check is not enough.
	for idleChecks := 0; idleChecks < 2; {
		idleChecks++
		if s.isAnyEndingConnectionBusy() {
			idleChecks = 0
		}
		if sleep.For(ctx, replyGrace) != nil {
			return
		}
	}
}

// mayAbandon reports whether the client may disconnect before the reply to cmd, and resend it to the next master.
// During a handover, node-redis reconnects to the old master without asking a Sentinel, and drops that connection when
// it learns of the new one. If the node closes the connection instead of writing, node-redis asks a Sentinel.
func (s *session) mayAbandon(cmd *command.Command) bool {
	end := s.server.switchEnd.Load()
	return end != nil && cmd.Role == token.Write && strings.HasPrefix(s.client.Library, "node-redis") &&
		time.Now().Before(*end) && s.draining.Err() == nil && s.server.config.Members() > 1
}

func (s *Server) isAnyEndingConnectionBusy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for session := range s.sessions {
		if session.draining.Err() != nil && session.isBusy.Load() {
			return true
		}
	}
	return false
}
