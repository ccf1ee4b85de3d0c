// Package redis serves the Redis protocol on the port of a node's HTTP API. HTTP clients see
// the keys of database N under the prefix "N/". Redis clients never see plain keys.
//
//	server := redis.New(config)
//	served := web.NewServer(mux, logger).Start(clientconn.SplitHTTP(listener, server.Serve))
//
// It may import the groups frontend, memory, database, service and health.
//
// # Structure
//
// Each connection has one goroutine:
//
//	transport ◀──▶ session ──▶ database ──▶ txrun ──▶ engine
//
// The transport (internal/transport) reads commands, writes replies, pushes messages and handles slow
// clients. The session (this package) looks each command up, authorizes it, queues it after MULTI, and
// returns the replies in order. It passes the commands that access keys to its database (database.go),
// where internal/txrun makes each command, script or MULTI block one transaction of package
// node/internal/database/engine. The first such command creates or converts the database (use.go).
//
// An HTTP request with commands gets a session of its own (request.go), which takes them from JSON instead of the
// transport. Each of its commands gets a reply, even where a Redis client would be disconnected.
//
// Package command is the registry of commands and holds their handlers. Package resp encodes the
// protocol, script runs Lua, and internal/keyspace maps databases and key names to stored keys.
//
// Every reply passes through session.account, which feeds the metrics, INFO, the slow log
// (internal/slowlog) and the node's log. For a key command it reads no clock, takes no lock and allocates
// nothing, unless the command has failed or was slow. Every command that starts is passed to the connections
// that have sent MONITOR (monitor.go), which costs one atomic load if there are none.
//
// Every node also acts as a Redis Sentinel. Package node/internal/service/sentinel elects the master. While a
// node has subscribers, one goroutine checks the master and publishes its changes.
//
// Package node/internal/service/pubsub delivers published messages. pubsub.go connects a session to it. PUBLISH
// (publish.go) waits until earlier writes, the transaction or the script have been committed. The same hub carries
// the changes for client-side caching (tracking.go).
//
// # Invariants
//
//   - A database is strictly serializable, except for the local reads of a connection that has sent
//     READONLY (localreads.go). A connection's commands take effect in order.
//   - A command that accesses no keys creates no database. FLUSHALL creates or converts only the selected one.
//   - TRYAGAIN and LOADING mean that nothing was written, either by the command or by the rest of its
//     batch, because client libraries retry the command or the whole pipeline. An unknown outcome is ERR.
//     The connection stays open, because libraries also retry after a disconnect. Only a node that is
//     not ready closes it after TRYAGAIN, once the whole pipeline has been answered. The other exceptions
//     are for phpredis; see session.guardExec and transaction.failRejected.
//   - An ERR that is not the client's fault has a resp.Class or IsFailure, so that phpredis raises an
//     exception for it (phpredis.go).
//   - Large replies are sent before further transactions of the connection run.
//   - Connections, memory and operations in flight count against the same limits as HTTP requests.
//   - A command needs the same role as the equivalent HTTP request. It reaches keys only through
//     the view of its token, which applies the same scope and size limit.
//   - A scan returns every key that exists throughout, even if its calls go to different nodes.
package redis
