package node

import (
	"net"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/api"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/backpressure"
	"github.com/protocol7/snakes/node/internal/clientconn"
	"github.com/protocol7/snakes/node/page"
	"github.com/protocol7/snakes/node/peer"
	"github.com/protocol7/snakes/node/redis"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// createServers creates the handlers and the HTTP servers of this node.
func (n *Node) createServers(clock *version.Clock) {
	log := n.cfg.Logger.Named("http")
	n.streams = web.NewStreams()
	n.backups = n.newBackupTracker()
	n.createPubSub()
	n.api = api.New(api.Config{
		Backups:             n.backups,
		Quotas:              access.NewQuotas(n.store, n.logger.Named("http")),
		Self:                n.id,
		Name:                n.membership.Name,
		Guard:               n.newGuard(),
		Protected:           n.identity != nil,
		OpenToClients:       n.cfg.isOpenToClients(),
		OpenConfirmed:       n.cfg.OpenToClients,
		MaxValue:            n.cfg.MaxValue,
		AnyKeys:             n.cfg.AnyKeys,
		PlainKeys:           n.cfg.PlainKeys,
		MaxBodyBytes:        n.budget.bodyBytes,
		MaxWriteBytes:       n.budget.admittedBytes(n.cfg.MaxValue),
		MaxWatches:          n.budget.watches,
		Unit:                findUnit(),
		Directory:           n.directory(),
		Coordinator:         n.replication,
		Cluster:             n.membership,
		Monitor:             n.replication.Monitor,
		Store:               n.store,
		Syncer:              n.replication.Syncer,
		Collector:           n.replication.Collector,
		Operations:          n,
		Changes:             n.replication.Replica,
		PubSub:              n.hub,
		Metrics:             n.metrics,
		Events:              n.events,
		Origin:              n.origin,
		Log:                 log,
		EventLog:            n.logger.Named("http"),
		LinkProblems:        n.links.Problems,
		Drained:             n.isDrained.Load,
		CheckMerged:         n.checkMerged,
		LeaveError:          n.stayReason,
		Certificate:         n.certificateLifetime,
		FileProblems:        n.fileProblems,
		Tokens:              n.tokenEntries,
		TokenDigests:        n.tokenDigests,
		Index:               n.index.status,
		Throttled:           n.tombstones.status,
		ExpiryLag:           n.replication.ExpiryLag,
		ClockUnsynchronised: n.reliesOnOwnClock,
		ToWall:              n.replication.Replica.Time.ToWall,
		FromWall:            n.replication.Replica.Time.FromWall,
		// n.redis is created below, so these two callbacks must be closures.
		RedisRejections:  func() []client.RedisRejection { return n.redis.Rejections() },
		RedisConnections: func(viewer token.Grant) []api.RedisConnection { return n.redis.Clients(viewer) },
	})
	var grants func() []token.Grant
	if n.cfg.TokenFile != "" {
		grants = func() []token.Grant { return n.tokens.Load().Grants() }
		n.applications = new(backpressure.Applications)
	}
	n.metrics.AddApplications(n.store, grants)
	n.elector = n.newElector()
	n.redis = n.newRedisServer()
	n.page = page.New(n.api, n.peers.Members)
	config := peer.ServerConfig{
		Self:       n.id,
		Replica:    n.replication.Replica,
		Roster:     n.membership,
		Exchange:   n.replication.Monitor.HandleExchange,
		Clock:      clock,
		Sentinel:   n.handleSentinelMessage,
		PubSub:     n.hub,
		View:       n.api.View,
		BodyMemory: n.peerBodies,
		Links:      n.links,
		Log:        log,
	}
	if n.identity != nil {
		config.PeerOf = n.identity.Peer
	}
	n.peerServer = peer.NewServer(config)
	n.mux = web.NewMux(web.Config{
		Name:         n.membership.Name,
		AllowOrigin:  n.api.AllowOrigin,
		Guard:        n.checkRequest,
		Applications: n.applications,
		NotFound:     n.api.NotFound,
		RenderError:  n.page.Show,
		Drained:      n.isDrained.Load,
		OnShutdown:   n.streams.OnDisconnect,
		Metrics:      n.metrics,
		OverloadLog:  n.logger.Named("http"),
		Log:          log,
	}, n.api.Routes, n.peerServer.Routes, n.page.Routes)
	n.server = web.NewServer(n.mux, log)
	n.stoppingServer = web.NewServer(oncePerConnection(n.serveWhileStopping), log)
}

// newRedisServer returns the server for the Redis protocol. Redis clients share the limits and
// roles of HTTP clients.
func (n *Node) newRedisServer() *redis.Server {
	return redis.New(redis.Config{
		Name:         n.membership.Name,
		Version:      n.cfg.Version,
		Port:         n.port,
		Coordinator:  n.replication,
		Store:        n.store,
		Now:          n.replication.Replica.ClusterTime,
		ToWall:       n.replication.Replica.Time.ToWall,
		Ready:        n.api.Ready,
		Members:      n.countLive,
		IsMemberDown: func() bool { return isMemberDown(n.members.View()) },
		TLS:          n.certificate != nil,
		LookupToken:  n.api.LookupToken,
		Quotas:       n.api.Quotas,
		MaxValue:     n.cfg.MaxValue,
		PlainKeys:    n.cfg.PlainKeys,
		NonAtomic:    n.cfg.NonAtomic,
		Limits:       n.api.Limits(),
		Applications: n.applications,
		OnOverload:   func() { n.mux.CountOverload() }, // n.mux is created later
		PubSub:       n.hub,
		KeyEvents:    n.keyEvents,
		Sentinel: redis.SentinelConfig{
			MasterName: n.cfg.Cluster,
			Self:       n.id,
			Master:     n.elector.Master,
			Members:    n.sentinelMembers,
		},

		Metrics:  n.metrics.NewCommands(command.Names()),
		Log:      n.cfg.Logger.Named("redis"),
		EventLog: n.logger.Named("http"),
	})
}

// isMemberDown reports whether a member of the roster is not live.
func isMemberDown(view *replication.View) bool {
	return slices.ContainsFunc(view.Others, func(m replication.Member) bool { return !m.Live })
}

// countLive returns the number of live members, including this node.
func (n *Node) countLive() (count int) {
	for _, m := range n.membership.Snapshot().Members {
		if m.Live {
			count++
		}
	}
	return count
}

// hasMajority reports whether a majority of the members is live, this node included.
func (n *Node) hasMajority() bool {
	s := n.membership.Snapshot()
	live := 0
	for _, m := range s.Members {
		if m.Live && m.Counted {
			live++
		}
	}
	return 2*live > s.Known()
}

// refuseRedis returns a handler for Redis connections that replies with the error from reject.
func (n *Node) refuseRedis(reject func() error) func(*clientconn.Conn) {
	lookupToken := n.newGuard().LookupToken
	return func(c *clientconn.Conn) { redis.ServeOutside(c, reject(), lookupToken) }
}

// checkRequest returns an error if r must not reach its handler.
func (n *Node) checkRequest(w *web.Response, r *http.Request) error {
	if err := n.api.Check(w, r); err != nil || !web.IsPeer(r) {
		return err
	}
	return n.peerServer.Guard(w, r)
}

// newGuard returns the access control for client requests.
func (n *Node) newGuard() api.Guard {
	host, _, _ := net.SplitHostPort(n.address) // always valid
	g := api.Guard{
		TLS:          n.certificate != nil,
		Hosts:        []string{strings.ToLower(host), n.name},
		LoopbackOnly: isLoopback(n.cfg.Bind),
		Exposed:      n.cfg.isExposed(),
	}
	g.Origins, _ = api.ParseOrigins(n.cfg.AllowOrigins) // checked by Config.Validate
	if machine, err := os.Hostname(); err == nil {
		g.Hosts = append(g.Hosts, strings.ToLower(machine))
	}
	if n.cfg.TokenFile != "" {
		// Load the tokens for each lookup, so that reloads take effect.
		g.LookupToken = func(text string) token.Grant { return n.tokens.Load().Lookup(text) }
	}
	return g
}

// serveWhileStopping serves new connections during shutdown. It responds to requests for the node's
// state, and rejects all others.
//
// The port stays open until the members have been notified, which can take a second or more. If it
// were closed earlier, client connections would be reset without an explanation.
func (n *Node) serveWhileStopping(rw http.ResponseWriter, r *http.Request) {
	if web.IsVital(r) {
		n.mux.ServeHTTP(rw, r)
		return
	}
	n.mux.Respond(rw, r, func(*web.Response, *http.Request) error { return replication.ErrClosed })
}

// newOutsideHandler returns the handler for a node that is not running as part of a cluster. It
// reports the node as healthy but not ready, with check as the failing readiness check and reason
// as its message. All other authorized requests fail with the error from reject.
func (n *Node) newOutsideHandler(check string, reject, reason func() error) http.Handler {
	guard := n.newGuard()
	rejectAll := func(handle web.HandleFunc) {
		register := func(path string, role token.Role, _ web.Handler, methods ...string) {
			handle(path, role, func(*web.Response, *http.Request) error { return reject() }, methods...)
		}
		new(api.API).Routes(register)
		new(page.Page).Routes(register)
	}
	return oncePerConnection(web.NewMux(web.Config{
		Name:        func() string { return n.name },
		AllowOrigin: guard.AllowOrigin,
		Guard:       guard.Check,
		NotFound:    func(*http.Request, string) error { return reject() },
		Log:         n.cfg.Logger.Named("http"),
	}, rejectAll, guard.RoutesWithoutCluster(check, reason)).ServeHTTP)
}

// oncePerConnection returns a handler that closes each connection after one response. It aborts
// requests from other nodes, so that they treat this node as down.
func oncePerConnection(h http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if web.IsPeer(r) {
			panic(http.ErrAbortHandler)
		}
		rw.Header().Set("Connection", "close")
		h(rw, r)
	})
}
