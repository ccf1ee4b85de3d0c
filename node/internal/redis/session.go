package redis

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/admission"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/internal/recycle"
	"github.com/protocol7/snakes/node/internal/redis/internal/transport"
	"github.com/protocol7/snakes/node/internal/redis/internal/txrun"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/script"
	"github.com/protocol7/snakes/replication"
)

// flushGrace is how long FLUSHDB and FLUSHALL continue after their connection has started to drain.
const flushGrace = time.Second

// minWait is the shortest timeout of WAIT, which needs a few round trips to count copies.
const minWait = 100 * time.Millisecond

var defaultSettings = command.Settings{Protocol: 2}

// stream carries the commands and replies of a session. It is a transport.Conn, which documents the methods, or the
// request of an HTTP client.
type stream interface {
	Next() ([][]byte, error)
	HasPendingInput() bool
	AwaitPendingInput()
	Flush() error
	Block(wait, onClose func())
}

// session is the state of one connection. Only its goroutine uses it, except where noted and for
// transport.Conn.FeedFew.
type session struct {
	server   *Server
	raw      *clientconn.Conn
	conn     *transport.Conn
	stream   stream
	request  *request // nil unless the session serves an HTTP request
	pipeline *pipeline.Pipeline
	env      command.Env

	database database

	client    command.Client
	published atomic.Pointer[command.Client] // a copy of client for other connections
	selected  *keyspace.Database             // cached, see names
	token     string
	view      *view // of client.Grant

	requests, readAhead, watches admission.Account

	releaseGrant func()      // ends the token.Grant.Hold of client.Grant
	stopWatching func() bool // ends watchGrant; nil unless that is active
	tokenCheck   tokenCheck

	presence presence
	tally    tally
	isDebug  bool // the log level as of the start of the batch

	subscriptions subscriptions
	outbox        outbox
	tracker       *tracker                // nil while tracking is off
	trackers      sharedList[*tracker]    // those that send to this session
	monitor       atomic.Pointer[monitor] // nil without MONITOR; any goroutine may read it

	sentinel sentinelSession
	isLate   bool // opened while the node shuts down
	// isBusy is set from the start of a batch until its replies have been sent. Any goroutine may read it.
	isBusy atomic.Bool

	missingScripts script.Misses

	blocked *blockedCall // the command that starts the next batch, or nil

	transaction transaction
	calls       []*call // commands whose replies are pending, in order
	handling    *call   // the call whose handler has just been started, or nil
	batchStart  uint64  // writeCount at the start of the batch
	delivered   int     // the number of calls whose replies sendEarly has sent
	isWritable  bool    // Config.Writable has succeeded in this batch
	unusedCalls recycle.List[call]

	// draining is cancelled when the connection must end. Any goroutine may call cancel.
	draining context.Context
	cancel   context.CancelFunc
}

// newSession returns the session of a new connection.
func newSession(server *Server, raw *clientconn.Conn, id int64) *session {
	s := newUnlistedSession(server, raw, "")
	s.client.ID = id
	s.client.LocalAddr = raw.LocalAddr().String()
	s.publish()
	return s
}

// newUnlistedSession returns a session with the grant of a token, but without what CLIENT LIST needs.
func newUnlistedSession(server *Server, raw *clientconn.Conn, token string) *session {
	limits := resp.Limits{Command: server.maxCommand()}
	limits.Value = max(server.config.MaxValue, server.config.LargestValue, keyspace.MaxName) // see checkSizes
	s := &session{
		server: server, raw: raw, pipeline: pipeline.New(raw, server.config.MaxValue),
		client: command.Client{Addr: raw.RemoteAddr().String(), Connected: time.Now(), Settings: defaultSettings},
		token:  token,
	}
	s.conn = transport.New(raw, limits, &s.requests, &s.readAhead)
	s.stream = s.conn
	s.transaction = transaction{session: s, memory: s.requests.NewReservation(), watchMemory: s.newLasting()}
	s.database.session = s
	s.database.executor = txrun.Executor{Pipeline: s.pipeline, Env: &s.env, OnDelivered: s.conn.OnDelivered}
	s.database.executor.Position = func() int { return len(s.calls) }
	s.database.executor.SendEarly = s.sendEarly
	s.outbox.session = s
	s.sentinel = sentinelSession{session: s}
	s.subscriptions.session = s
	s.conn.Feed = s.feed
	s.conn.FeedFew = s.subscriptions.feedFew
	s.env = command.Env{
		Client: &s.client, Session: s, Transaction: &s.transaction, Node: &server.node,
		Sentinel: &s.sentinel,
		PubSub:   &s.subscriptions,
		Activity: activity{s},
	}
	s.draining, s.cancel = context.WithCancel(context.Background())
	s.useGrant(server.grantOf(token))
	return s
}

// publish makes the current settings visible to CLIENT LIST on other connections.
func (s *session) publish() {
	s.presence.noteTransaction(&s.transaction)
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

// abort closes the connection without further replies. Any goroutine may call it.
func (s *session) abort() {
	s.cancel()
	go s.conn.Abort() // it interrupts a blocked write, and ends with the batch
}

// release frees what the session holds after its connection has closed.
func (s *session) release() {
	s.cancel()
	s.dropGrant()
	s.server.watcher.remove(s)
	s.subscriptions.closeMessages()
	s.endTracking()
	for _, t := range s.trackers.close() {
		t.closeReader()
	}
	s.stopMonitor()
	s.transaction.reset()
	s.pipeline.EndBatch()
}

// names returns the key names of the selected database, at the connection's consistency level.
func (s *session) names() *keyspace.Database {
	isCurrent := s.selected != nil && s.selected.Number == s.client.Database && s.selected.Level == s.readLevel()
	if !isCurrent || s.selected.Keyspace != &s.view.keyspace {
		s.selected = s.view.keyspace.Database(s.client.Database, s.readLevel())
	}
	return s.selected
}

func (s *session) readLevel() replication.Level {
	if s.client.LocalReads {
		return replication.LevelOne
	}
	return replication.LevelQuorum
}

// writeCount increases whenever a command of this connection may have written or published.
func (s *session) writeCount() uint64 { return s.pipeline.WriteCount() + s.outbox.sent }

// Reset implements command.Session.
func (s *session) Reset() {
	s.stopMonitor()
	s.stopTracking()
	s.subscriptions.reset()
	s.client.Settings = defaultSettings
	s.token = ""
	s.transaction.reset()
	s.useGrant(s.server.grantOf(""))
}

// Quit implements command.Session.
func (s *session) Quit() { s.conn.CloseAfterReplies() }

// Database implements command.Session.
func (s *session) Database() command.Database {
	return listing{new(s.names().WithLongNames(storedNames{s})), s}
}

// ReserveReply implements command.Session.
func (s *session) ReserveReply(n int64) error { return s.pipeline.Replies.Reserve(n) }

// AwaitCopies implements command.Session.
func (s *session) AwaitCopies(need int, timeout time.Duration) int {
	ctx, cancel := context.WithTimeout(s.draining, max(timeout, minWait))
	defer cancel()
	ctx, stop := s.untilClientLeaves(ctx)
	defer stop()
	if copies := s.pipeline.AwaitCopies(ctx, need); copies > 0 {
		return copies
	}
	return max(1, s.server.config.Members()) // there is no write to wait for
}

// Flush implements command.Session. A flush can take minutes, so it stops if the connection drains.
func (s *session) Flush(all bool) error {
	prefix := s.names().Prefix()
	if all {
		prefix = ""
	}
	prefix, err := s.view.executor.Policy.NarrowWrite(prefix)
	if err != nil {
		return err
	}
	ctx, err := s.pipeline.BeginWrite()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.draining, func() { time.AfterFunc(flushGrace, cancel) })()
	deleted, err := s.server.config.Databases.Catalogue.Flush(ctx, prefix)
	if deleted > 0 {
		grant := s.client.Grant
		var where []any
		if !all || !grant.ReachesAll() {
			where = []any{"db", s.client.Database}
		}
		requestlog.LogDeletion(s.server.config.EventLog, deleted, where == nil, grant, s.client.Addr, where...)
	}
	if err != nil && deleted == 0 && !errreply.MayHaveTakenEffect(err) {
		return err
	}
	s.recordFlush(all)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		err = replication.ErrClosed
	}
	return errreply.Unserved("ERR only some of the keys were deleted: " + errreply.Describe(err))
}

// recordFlush accounts for a flush that may have deleted keys.
func (s *session) recordFlush(all bool) {
	s.pipeline.RecordWrite(0)
	for _, number := range s.server.config.Databases.Store.Local() {
		if all || number == s.client.Database {
			s.pipeline.RecordDatabase(number)
		}
	}
}
