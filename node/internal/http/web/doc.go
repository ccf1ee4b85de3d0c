// Package web is an HTTP server that withstands misbehaving clients and sends errors as RFC 9457
// problem details. The parts that it shares with the Redis server are in packages errkind,
// backpressure, clientconn and requestlog.
//
// Packages api and page register their routes with a [Mux], and the node adds those of package peer.
// A handler parses the request, makes one call, and either responds or returns an error:
//
//	mux := web.NewMux(web.Config{Name: name}, func(handle web.HandleFunc) {
//		handle("/-/healthy", token.None, func(w *web.Response, r *http.Request) error {
//			return w.Send(http.StatusOK, web.PlainText, []byte("healthy\n"))
//		}, http.MethodGet)
//	})
//	listener = clientconn.NewLimiter().Listen(listener, nil, logger)
//	served := web.NewServer(mux, logger).Start(listener)
//
// # Invariants
//
//   - The path is used exactly as it was sent, without cleaning or decoding, so no resource has two
//     paths.
//   - Every response has a request id, which also appears in the log.
//   - A panic results in a 500 or an aborted connection, so a client never takes a partial response
//     for a complete one.
//   - On shutdown, the server responds to every request that it executes, unless the shutdown times
//     out. A request whose connection was closed as idle, or evicted, has no effect.
//   - A [backpressure.Limiter] bounds the memory used for bodies. A request that waits too long for
//     memory is rejected before it has any effect.
//
// # Errors
//
// Package errkind provides the class, code, title and message of an error, and the HTTP status
// of its class. An unknown error becomes a 500 with a generic message, and is logged
// with the same request id.
//
// # Misbehaving clients
//
//   - Slow senders: the headers must arrive within 10 s. A client gets 408 if in 10 s it sends
//     neither 64 KiB of the body nor the rest of it.
//   - Slow readers: a client that reads nothing of a response for 30 s is disconnected. For streams
//     and backups the timeout is 10 s.
//   - Too many connections: the limit is half of the process's file descriptor limit, and at most
//     8,192. Beyond it, each new connection evicts the one that has kept the node waiting longest
//     for headers, a body or the next request. If there is no such connection, all requests except
//     vital ones get 503; see [IsVital].
//   - Oversized or misdirected bodies: the client gets its response immediately. So that it can
//     read the response, the server discards up to 64 MiB of the remaining body, as long as 64 KiB
//     arrive every 2 s.
//   - Disconnects during an upload: nothing is written.
//   - Disconnects while the node is paused or unreachable: nothing is written; see
//     [clientconn.Interruptions].
//   - A false Content-Length: the body uses no more memory than 16 KiB plus four times the bytes
//     that have arrived.
//
// # Files
//
// To follow a request, read server, conn, mux, route, body, response and problem.
package web
