package redis

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/slowlog"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
)

// presence is the part of a session's state that changes often and that other goroutines read.
type presence struct {
	lastCommand atomic.Pointer[command.Command]
	// queued is one more than the number of commands after MULTI, or 0 outside a transaction.
	queued atomic.Int64
	// isKilled is set by CLIENT KILL. The session then executes no further command.
	isKilled atomic.Bool
	// blockedSince is nil unless the session is in a blocking command.
	blockedSince atomic.Pointer[time.Time]
}

// noteBlocked marks the session as blocked until unblock is called.
func (p *presence) noteBlocked() (unblock func()) {
	p.blockedSince.Store(new(time.Now()))
	return func() { p.blockedSince.Store(nil) }
}

// noteCommand records the latest command. It avoids the store if the command repeats.
func (p *presence) noteCommand(cmd *command.Command) {
	if p.lastCommand.Load() != cmd {
		p.lastCommand.Store(cmd)
	}
}

// noteTransaction records the state of a transaction.
func (p *presence) noteTransaction(t *transaction) {
	var queued int64
	if t.isOpen() {
		queued = t.queue.length + 1
	}
	if p.queued.Load() != queued {
		p.queued.Store(queued)
	}
}

// describe returns the published state of the session. Any goroutine may call it.
func (s *session) describe() command.Connection {
	c := command.Connection{Client: *s.published.Load(), Idle: s.raw.Idle(), Queued: int(s.presence.queued.Load()) - 1}
	c.User = s.server.Metrics.Applications.NameOf(c.Grant)
	if last := s.presence.lastCommand.Load(); last != nil {
		c.LastCommand = last.Name
	}
	if since := s.presence.blockedSince.Load(); since != nil {
		c.IsBlocked = true
		c.Idle = time.Since(*since)
	}
	c.IsMonitor = s.monitor.Load() != nil
	c.Channels = s.subscriptions.count(pubsub.Channel)
	c.Patterns = s.subscriptions.count(pubsub.Pattern)
	c.Shards = s.subscriptions.count(pubsub.Shard)
	return c
}

// Connections returns the Redis connections that a viewer may see, ordered by ID. A monitor token sees
// all of them, and other tokens see the connections whose keys they may read.
func (s *Server) Connections(viewer token.Grant) (connections []command.Connection) {
	for _, session := range s.listSessions() {
		if c := session.describe(); viewer.Role == token.Monitor || viewer.Covers(c.Grant) {
			connections = append(connections, c)
		}
	}
	slices.SortFunc(connections, func(a, b command.Connection) int { return cmp.Compare(a.ID, b.ID) })
	return connections
}

// Clients is [Server.Connections] in the form that the web UI uses.
func (s *Server) Clients(viewer token.Grant) (clients []clientconn.RedisClient) {
	for _, c := range s.Connections(viewer) {
		clients = append(clients, clientconn.RedisClient{
			ID: c.ID, Addr: c.Addr, Connected: c.Connected, User: c.User, Name: c.Name,
			Library: c.Library, LibraryVersion: c.LibraryVersion,
			Database: c.Database, Idle: c.Idle, LastCommand: c.LastCommand, IsBlocked: c.IsBlocked,
		})
	}
	return clients
}

// listSessions returns the sessions that have not been killed.
func (s *Server) listSessions() []*session {
	s.mu.Lock()
	defer s.mu.Unlock()
	sessions := make([]*session, 0, len(s.sessions))
	for session := range s.sessions {
		if !session.presence.isKilled.Load() {
			sessions = append(sessions, session)
		}
	}
	return sessions
}

// activity implements command.Activity for one session.
type activity struct{ session *session }

// Connection implements command.Activity.
func (a activity) Connection() command.Connection {
	a.session.publish()
	return a.session.describe()
}

// Connections implements command.Activity.
func (a activity) Connections() []command.Connection {
	a.session.publish()
	return a.session.server.Connections(a.session.client.Grant)
}

// Kill implements command.Activity. A connection that kills itself still receives the reply.
func (a activity) Kill(ids []int64) (killed int) {
	self := a.session
	server := a.session.server
	for _, victim := range server.listSessions() {
		_, isWanted := slices.BinarySearch(ids, victim.published.Load().ID)
		if !isWanted || victim.presence.isKilled.Swap(true) {
			continue
		}
		killed++
		if victim == self {
			self.Quit()
			continue
		}
		victim.cancel()
		server.running.Go(victim.conn.Abort) // may block until the victim's batch has finished
	}
	if killed > 0 {
		fields := []any{"clients", killed, "address", self.client.Addr}
		server.config.EventLog.Info("redis clients killed", requestlog.AppendTokenName(fields, self.client.Grant)...)
	}
	return killed
}

// SlowLog implements command.Activity.
func (a activity) SlowLog() *slowlog.Log { return a.session.server.slowLog }

// Keyspace implements command.Activity. It omits plain keys, which the store counts under their number.
func (a activity) Keyspace() map[int]disk.Usage {
	server := a.session.server
	if a.session.checkScope() != nil {
		return nil
	}
	all := server.Metrics.Applications.Keyspace(a.session.client.Grant)
	maps.DeleteFunc(all, func(number int, _ disk.Usage) bool { return !server.config.Databases.Store.HasHead(number) })
	return all
}

// Stats implements command.Activity.
func (a activity) Stats() command.Stats { return a.session.server.statsFor(a.session.client.Grant) }

// blockedClients returns the number of sessions in a blocking command. The databases count their own waiters,
// so that a client is reported only once no later client can overtake it.
func (s *Server) blockedClients() int64 {
	count := s.blocked.Load()
	for _, stats := range s.config.Databases.Engine.Stats() {
		count += stats.Waiters
	}
	return count
}

// statsFor returns the totals of the node, and the size limit and evictions of the viewer's scope.
func (s *Server) statsFor(viewer token.Grant) command.Stats {
	stats := s.stats()
	stats.MaxSize = viewer.MaxSize
	stats.Cache, stats.Evicted = s.Metrics.Applications.Evictions(viewer.Prefix)
	return stats
}

func (s *Server) stats() command.Stats {
	traffic := s.Metrics.Applications.Total(metrics.ProtocolRedis)
	stats := command.Stats{
		Commands:  traffic.Requests,
		Errors:    traffic.Errors,
		Blocked:   s.blockedClients(),
		Expired:   s.Metrics.Applications.Expired(),
		Rate:      s.Metrics.Applications.Rate(metrics.ProtocolRedis),
		ByCommand: s.Metrics.ByCommand(),
		ByError:   s.Metrics.ByError(),
	}
	stats.Hits, stats.Misses = s.Metrics.Lookups()
	s.mu.Lock()
	defer s.mu.Unlock()
	stats.Clients = int64(len(s.sessions))
	stats.Accepted = s.accepted
	stats.Rejected = s.rejected
	stats.Received = s.received
	stats.Sent = s.sent
	for session := range s.sessions {
		stats.Received += session.raw.Received.Load()
		stats.Sent += session.raw.Sent.Load()
	}
	return stats
}
