package redis

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/api"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/executor"
	"github.com/protocol7/snakes/node/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/redis/internal/transport"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

// flushGrace is how long FLUSHDB and FLUSHALL continue after their connection has started to drain.
const flushGrace = time.Second

const (
	errNoAuth    = errreply.Error("NOAUTH Authentication required: send an access token as the password.")
	errWrongPass = errreply.Error("WRONGPASS invalid username-password pair: the password must be an access token, and the username is ignored.")
)

var defaultSettings = command.Settings{Protocol: 2}

// session is the state of one connection. Only its goroutine uses it, except where noted.
type session struct {
	server   *Server
	conn     *transport.Conn
	executor *executor.Executor
	env      command.Env

	client    command.Client
	published atomic.Pointer[command.Client] // a copy of client for other connections
	selected  *keyspace.Database             // cached, see database
	token     string
	role      token.Role

	transaction transaction
	calls       []*call // commands whose replies are pending, in order
	flushes     uint64  // FLUSHDB and FLUSHALL calls, see writeCount
	batchStart  uint64  // writeCount at the start of the batch

	// draining is cancelled when the connection must end. Any goroutine may call cancel.
	draining context.Context
	cancel   context.CancelFunc
}

func newSession(server *Server, raw *web.Conn, id int64) *session {
	requests := server.limit(server.config.Limits.Requests)
	limits := resp.Limits{Value: max(server.config.MaxValue, keyspace.MaxName), Command: server.maxCommand()}
	s := &session{
		server: server, conn: transport.New(raw, limits, requests), executor: executor.New(&server.execution),
		client: command.Client{
			ID: id, Addr: raw.RemoteAddr().String(), LocalAddr: raw.LocalAddr().String(), Connected: time.Now(),
			Settings: defaultSettings,
		},
		selected: server.keyspace.Database(0, replication.LevelDefault),
	}
	s.executor.BeforeWrite = raw.CheckAbandoned
	s.transaction = transaction{session: s, memory: requests.NewReservation()}
	s.env = command.Env{
		Client: &s.client, Session: s, Transaction: &s.transaction, Node: nodeView{server}, Scripts: scriptEngine{server.scripts},
	}
	s.draining, s.cancel = context.WithCancel(context.Background())
	s.publish()
	return s
}

// publish makes the current settings visible to CLIENT LIST on other connections.
func (s *session) publish() {
	if last := s.published.Load(); last == nil || last.Settings != s.client.Settings {
		current := s.client
		s.published.Store(&current)
	}
}

// drain ends the connection after the commands in progress. Any goroutine may call it.
func (s *session) drain() {
	s.conn.Drain()
	s.cancel()
}

// release frees what the session holds after its connection has closed.
func (s *session) release() {
	s.cancel()
	s.transaction.reset()
	s.executor.EndBatch()
}

// database returns the selected database at the connection's consistency level.
func (s *session) database() *keyspace.Database {
	if s.selected.Number != s.client.Database || s.selected.Level != s.readLevel() {
		s.selected = s.server.keyspace.Database(s.client.Database, s.readLevel())
	}
	return s.selected
}

func (s *session) readLevel() replication.Level {
	if s.client.LocalReads {
		return replication.LevelOne
	}
	return replication.LevelDefault
}

// writeCount increases whenever a command of this connection may have written.
func (s *session) writeCount() uint64 { return s.executor.WriteCount() + s.flushes }

// updateRole looks up the role of the connection's token. The token file can change at any time.
func (s *session) updateRole() {
	if s.role = token.Write; s.server.config.TokenRole != nil {
		s.role = s.server.config.TokenRole(s.token)
	}
	s.conn.SetAuthenticated(s.role != token.None)
}

// authorize returns an error unless the connection has at least the given role.
func (s *session) authorize(need token.Role) error {
	switch {
	case s.role >= need:
		return nil
	case s.role == token.None:
		return errNoAuth
	}
	return errreply.Error(fmt.Sprintf("NOPERM this command requires a %s token, and the connection has a %s token", need, s.role))
}

// Authenticate implements command.Session.
func (s *session) Authenticate(password []byte) error {
	if roleOf := s.server.config.TokenRole; roleOf != nil && roleOf(string(password)) == token.None {
		return errWrongPass
	}
	s.token = string(password)
	s.updateRole()
	return nil
}

// CheckAuthenticated implements command.Session.
func (s *session) CheckAuthenticated() error { return s.authorize(token.Read) }

// Reset implements command.Session.
func (s *session) Reset() {
	s.client.Settings, s.token = defaultSettings, ""
	s.transaction.reset()
	s.updateRole()
}

// Quit implements command.Session.
func (s *session) Quit() { s.conn.CloseAfterReplies() }

// Database implements command.Session.
func (s *session) Database() command.Database { return s.database() }

// ReserveReply implements command.Session.
func (s *session) ReserveReply(n int64) error { return s.executor.ReserveReply(n) }

// AwaitCopies implements command.Session.
func (s *session) AwaitCopies(need int, timeout time.Duration) int {
	ctx, cancel := context.WithTimeout(s.draining, timeout)
	defer cancel()
	if copies := s.executor.AwaitCopies(ctx, need); copies > 0 {
		return copies
	}
	return max(1, s.server.config.Members()) // there is no write to wait for
}

// Flush implements command.Session. A flush can take minutes, so it stops if the connection drains.
func (s *session) Flush(all bool) error {
	if err := s.executor.BeforeWrite(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(s.draining, func() { time.AfterFunc(flushGrace, cancel) })()
	flush := s.database().Flush
	if all {
		flush = s.server.keyspace.FlushAll
	}
	deleted, err := flush(ctx)
	if deleted > 0 {
		api.LogDeletion(s.server.config.EventLog, deleted, all, s.role, s.client.Addr)
	}
	if err != nil && deleted == 0 && !errreply.MayHaveTakenEffect(err) {
		return err
	}
	s.flushes++
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		err = replication.ErrClosed
	}
	return errreply.Error("ERR only some of the keys were deleted: " + errreply.Describe(err))
}
