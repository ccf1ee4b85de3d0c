package redis

import (
	"cmp"
	"context"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/database/router"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/memory/budget"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/admission"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/internal/slowlog"
	"github.com/protocol7/snakes/node/internal/redis/internal/transport"
	"github.com/protocol7/snakes/node/internal/redis/internal/txrun"
	"github.com/protocol7/snakes/node/internal/redis/script"
	"github.com/protocol7/snakes/node/internal/service/keyevents"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/node/token"
)

// minCommandLimit limits the size of a command or transaction, unless values may be larger. It is enough
// for 100,000 keys.
const minCommandLimit = 16 << 20

const (
	errTooManyClients = errreply.Error("ERR max number of clients reached") // client libraries match this text
	errTLSRequired    = errreply.Error("ERR this node requires TLS: use rediss:// instead of redis://")
)

// Config configures a Server. Fields are required unless noted otherwise.
type Config struct {
	// Name returns the name of this node. Version is its release.
	Name    func() string
	Version string
	Port    int

	Coordinator access.Backend
	Store       access.LocalStore
	// Copies serves WAIT and WAITAOF.
	Copies pipeline.CopyCounter
	// Databases runs the commands on keys.
	Databases router.Databases
	// Now returns the cluster time, by which values expire, and whether this node knows it. ToWall converts
	// an expiry time to wall time. See replication.ClusterTime.
	Now    func() (now time.Time, known bool)
	ToWall func(ms int64) int64
	// Ready returns why clients should use another node, or nil.
	Ready func() error
	// Writable returns the error that a write of new data is already known to get, or nil. It must not block.
	Writable func() error
	// OnProbe is called for each health check by PING that finds the node ready. It may be nil.
	OnProbe func()
	// Origin is a random number that makes the IDs of clients differ from those on other nodes.
	Origin uint64
	// Members returns the number of live members.
	Members func() int
	// Sentinel directs clients to one of the members.
	Sentinel SentinelConfig
	// PubSub delivers published messages.
	PubSub *pubsub.Hub
	// KeyEvents produces keyspace notifications. Without it, CONFIG must not be used.
	KeyEvents *keyevents.Notifier

	// TLS makes the server refuse unencrypted connections.
	TLS bool
	// LookupToken returns what the holder of a token may do. If it is nil, clients need no token.
	LookupToken func(text string) token.Grant
	// ConfirmToken checks the result of LookupToken against the cluster. It may be nil without stored tokens.
	ConfirmToken tokenstore.ConfirmFunc
	// Quotas measures the scopes of tokens. It may be nil if no token has a size limit.
	Quotas *access.Quotas
	// MaxValue is the maximum value size in bytes.
	MaxValue int64
	// LargestValue is the highest size that Databases may allow instead, or zero.
	LargestValue int64
	// ScriptPeers are the nodes that share their scripts with this one. It may be zero.
	ScriptPeers script.Peers
	// PlainKeys restricts keys to letters and digits.
	PlainKeys bool
	// Rejections records the commands that snakes does not support. It may be nil.
	Rejections *RejectionLog
	// Budget sizes the limiters and caches that only this server uses.
	Budget budget.Budget
	// Limits are shared with HTTP requests. OnOverload is called whenever they reject a command.
	Limits     backpressure.Limits
	OnOverload func()
	// Applications is shared with HTTP requests too. It is nil if clients need no token.
	Applications *backpressure.Applications
	Metrics      *metrics.Commands
	Log          hclog.Logger
	// EventLog receives a line for each FLUSHDB, FLUSHALL and CLIENT KILL.
	EventLog hclog.Logger
	// OnPanic, if not nil, is called for each recovered panic.
	OnPanic func()
}

// Server serves Redis clients. It is safe for concurrent use.
type Server struct {
	// Metrics counts and times the commands.
	Metrics *metrics.Commands

	config      Config
	views       access.Views[*view]
	remoteViews remoteViews
	readAhead   *backpressure.Limiter // the memory for pipelines whose clients are not reading yet
	loans       *backpressure.Limiter // see pipeline.Config.Loans
	tracking    trackingMemory
	scripts     *script.Engine
	rejections  *RejectionLog
	watcher     masterWatcher
	feeder      transport.Feeder
	node        command.Node
	slowLog     *slowlog.Log
	monitors    sharedList[*monitor] // the connections that have sent MONITOR
	blocked     atomic.Int64         // sessions in WAIT or WAITAOF
	// switchEnd is when Sentinel clients have left this node after its last handover, or nil. See mayAbandon.
	switchEnd atomic.Pointer[time.Time]

	failedLines, slowLines requestlog.LineLimiter

	mu             sync.Mutex // guards the fields below
	accepted       uint64
	rejected       uint64 // connections above the limit
	sessions       map[*session]struct{}
	received, sent uint64 // bytes of the closed connections
	stopping       bool
	running        sync.WaitGroup
}

// New returns a Server without connections.
func New(config Config) *Server {
	scripts := script.Config{
		SharedMemory: config.Budget.Scripts, CacheBytes: config.Budget.ScriptCache, Log: config.Log,
		Peers: config.ScriptPeers, OnPanic: config.OnPanic,
	}
	s := &Server{
		Metrics:    config.Metrics,
		config:     config,
		readAhead:  backpressure.NewLimiter(config.Budget.ReadAhead),
		loans:      backpressure.NewLimiter(config.Budget.ReplyLoans()),
		tracking:   trackingMemory{limit: config.Budget.PubSub, held: make(map[*tracker]int64)},
		scripts:    script.New(scripts),
		rejections: cmp.Or(config.Rejections, &RejectionLog{Log: config.Log}),
		watcher:    masterWatcher{config: &config.Sentinel, subscribers: make(map[*session]*subscriber)},
		slowLog:    slowlog.New(),
		sessions:   make(map[*session]struct{}),
	}
	s.node = command.Node{
		Version: config.Version, Port: config.Port, Started: time.Now(), HasTokens: config.LookupToken != nil,
		Name: config.Name, Members: config.Members, Ready: s.probe,
	}
	s.views.Quotas = config.Quotas
	s.views.New = s.newView
	return s
}

// view is the data as the connections with one grant may use it. A session reaches keys only through
// its view. Each view has its own scan cursors.
type view struct {
	keyspace keyspace.Keyspace
	pipeline pipeline.Config
	executor txrun.Config

	requests, readAhead, watches admission.Limit
	scriptContext                context.Context // carries the application; it is never cancelled
}

// newView returns the view for the connections with a policy.
func (s *Server) newView(policy *access.Policy) *view {
	c := &s.config
	coordinator := access.NewCoordinator(policy, c.Coordinator)
	store := access.NewStore(policy, c.Store)
	app := c.Applications.For(policy.Grant)
	limit := func(l *backpressure.Limiter) admission.Limit {
		return admission.Limit{Share: l.For(app), OnOverload: c.OnOverload}
	}
	clock := command.Clock{Now: c.Now, ToWall: c.ToWall}
	scriptContext := backpressure.WithApplication(context.Background(), app)
	return &view{
		requests: limit(c.Limits.Requests), readAhead: limit(s.readAhead), watches: limit(c.Limits.Watches),
		scriptContext: scriptContext,
		keyspace: keyspace.Keyspace{
			Coordinator: coordinator, Store: store, PlainKeys: c.PlainKeys, CheckKey: policy.CheckRead,
		},
		pipeline: pipeline.Config{
			Reads: limit(c.Limits.Reads), Writes: limit(c.Limits.Writes), Responses: limit(c.Limits.Responses),
			Loans: limit(s.loans), Copies: c.Copies, WriteBackAll: c.Databases.Engine.WriteBackAll, Metrics: c.Metrics,
		},
		executor: txrun.Config{
			Engine: c.Databases.Engine, Policy: policy, Store: store, Clock: clock, PubSub: c.PubSub,
			Records: c.Databases.Store, GetCached: coordinator.GetCached,
			ScriptContext: scriptContext, Identity: s.encodeIdentity(toForwarded(policy.Grant)),
		},
	}
}

// ReservedBytes returns the memory that connections hold from the limiters that only this server uses.
func (s *Server) ReservedBytes() int64 { return s.readAhead.Used() + s.loans.Used() }

// grantOf returns the grant of a token. Without tokens, every client may write.
func (s *Server) grantOf(text string) token.Grant {
	if s.config.LookupToken == nil {
		return token.Grant{Role: token.Write}
	}
	return s.config.LookupToken(text)
}

func (s *Server) maxCommand() int64 { return max(minCommandLimit, 2*s.config.MaxValue) }

// Serve serves c in a new goroutine, and closes it when the connection ends.
func (s *Server) Serve(c *clientconn.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case c.IsAboveLimit():
		s.rejected++
		transport.Refuse(c, errTooManyClients.Reply())
	case s.config.TLS && !c.HasTLS:
		transport.Refuse(c, errTLSRequired.Reply())
	case s.stopping:
		go s.serveLate(newSession(s, c, s.nextID())) // ends after lateLifetime
	default:
		session := newSession(s, c, s.nextID())
		s.sessions[session] = struct{}{}
		s.running.Go(func() { s.run(session) })
	}
}

// nextID returns the ID of a new client. Behind a load balancer, CLIENT KILL ID may reach another node, where the ID
// must match no client. IDs have at most 14 digits, which even JavaScript and Lua print exactly. The caller holds s.mu.
func (s *Server) nextID() int64 {
	s.accepted++
	return int64(s.config.Origin%(1<<46) + s.accepted)
}

// run serves a session until it ends. A panic closes the connection instead of stopping the node.
func (s *Server) run(session *session) {
	defer func() {
		if value := recover(); value != nil {
			s.logPanic(value)
			session.conn.Abort()
		}
		session.release()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.sessions, session)
		s.received += session.raw.Received.Load()
		s.sent += session.raw.Sent.Load()
	}()
	session.conn.Serve(session)
}

// logPanic logs a recovered panic. It must be called while the deferred function runs.
func (s *Server) logPanic(value any) {
	s.config.Log.Error("panic in command", "panic", value, "stack", string(debug.Stack()))
	if s.config.OnPanic != nil {
		s.config.OnPanic()
	}
}

// Stop ends all connections without waiting for them. New connections can only ask for the Sentinel
// master.
func (s *Server) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
	for session := range s.sessions {
		session.retire(shortLastCall)
	}
}

// Drain calls Stop. It returns when the last connection has closed, or with the error of ctx. Close then
// aborts the remaining connections.
func (s *Server) Drain(ctx context.Context) error {
	s.Stop()
	drained := make(chan struct{})
	go func() { // ends with the last connection, at the latest after Close
		s.running.Wait()
		close(drained)
	}()
	select {
	case <-drained:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close aborts all connections without waiting for their commands.
func (s *Server) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
	for session := range s.sessions {
		session.cancel()
		s.running.Go(session.conn.Abort) // may block until the current batch has finished
	}
}

// probe answers a health check. It implements command.Node.Ready.
func (s *Server) probe() error {
	err := s.config.Ready()
	if err == nil && s.config.OnProbe != nil {
		s.config.OnProbe()
	}
	return err
}
