// Package api implements a node's HTTP API for clients. Applications use package client.
//
// A handler parses a request, makes one call, and responds using the types of package client.
// Package replication defines the semantics of reads and writes, and package membership supplies
// the members. Package web handles the concerns common to all requests, such as errors and
// protection from misbehaving clients. Package page presents the same information in the web UI.
//
//	a := api.New(config)
//	mux := web.NewMux(web.Config{Name: a.Name, Guard: a.Check, NotFound: a.NotFound}, a.Routes)
//
// # Paths
//
// The routes table describes every endpoint. The router, the guard, the index at /-/ and the
// OpenAPI document are all generated from it. The top level of the path space is reserved for keys,
// and everything else is under /-/. The only redirect sends browsers from / and /-/ to the web UI.
//
// Two HTTP features are deliberately unsupported. Range is ignored, so clients always get the whole
// value. Date-based preconditions are ignored by reads and rejected by writes, because one-second
// resolution cannot distinguish versions. Only preconditions with ETags work.
//
// # Access control
//
// Between the router and its handler, a request passes a Guard that makes these checks:
//
//   - A request on loopback must be addressed to one of this machine's names. Without tokens, a browser
//     on any network must use such a name or one that no website can own. This stops other websites
//     from reaching the node through a browser (DNS rebinding).
//   - A request from a browser must not be cross-site.
//   - If tokens are configured, the request needs a token with the role that its route requires. A
//     path without a route requires the highest role. Without tokens, requests that change the
//     cluster or copy all of its data must come from this machine.
//
// The handler then runs on a view of the API that reaches only the keys in the token's scope and
// enforces its size limit. See [API.For].
//
// Requests between nodes pass a second guard, in package peer.
//
// # Batches
//
// Each operation in a batch becomes a separate internal request. It goes to the same handler as a
// single request, requires the same role, and is counted and logged in the same way. Batches
// therefore support everything that single requests do.
//
// # Disconnects
//
// An administrative change runs to completion even if its client disconnects, because stopping between two
// of its steps could leave a database closed. The exceptions take long, so an operator must be able to stop
// them: a restore, the check of a database, and the waits before a member is forgotten.
//
// Like any write, a change also stops if its client has left while the node was paused or isolated, because the
// client may have retried it elsewhere. The members then finish or undo it, as after a crash.
//
// # Overload
//
// At most 512 key reads and 512 key writes run concurrently, and fewer if they are large or slow.
// Further requests wait for up to a second and then get 503. The limit applies only to reading,
// writing, inspecting and listing keys. All other requests, including those from other nodes, are
// served immediately.
//
// # Streams and backups
//
// A watch is a streaming response that lasts until the client disconnects or the node is drained or
// stopped. Watches that have delivered the same writes share the next events and their encoded
// text. A watch that falls behind reads from the store again, so a slow client costs no extra
// memory. Package marker encodes the position from which a client can resume on any node. The
// node's events (package events), which are its log lines other than request logs, are streamed in
// the same way.
//
// A backup is read from the store as it is sent, and a restore is written in batches as it arrives.
// Both hold only a few records in memory and run at the pace of the slower side. A backup that
// fails midway is aborted, so it lacks its trailer. Package backup defines the format, package backups
// produces the content, and package restore writes it back.
//
// A client that reads nothing from a stream or a backup for ten seconds is disconnected.
//
// # Files
//
// To follow a request for a key, read routes, route, guard, keys, conditions and values.
package api
