// Package transport reads commands from a Redis connection and writes replies to it. It knows no
// command.
//
// One goroutine runs [Conn.Serve]. Whenever data has arrived, it lets the [Handler] process all
// complete commands as one batch, and then sends their replies in one write. Large replies are queued
// in several reusable buffers, and long strings are sent without a copy. Other goroutines may call
// [Conn.Push], [Conn.WakeFeed], [Conn.Drain], [Conn.Retire] and [Conn.Abort].
//
// # Wake-ups
//
// Push and Drain wake the serving goroutine by moving the read deadline into the past. The goroutine
// then restores the deadline, and only afterwards looks for pushed messages and a drain request, so it
// misses neither.
//
// While that goroutine waits for a plain TCP client, a [Feeder] can send messages without waking it.
// Whatever the Feeder cannot send immediately stays queued, and it then wakes the goroutine.
//
// # Planned disconnects
//
// RESP cannot announce that a connection will close, and a command that crosses the close fails. The
// only safe moment is while the client waits for a reply. [Conn.Retire] therefore waits briefly for a
// command, and on Linux sends the reply and the FIN in one segment. A library that checks its socket
// before each command then reconnects without an error.
//
// # Slow clients
//
//   - An idle connection has no timeout, but the node closes it when it runs out of connections.
//   - A client that holds reserved memory must keep sending, like an HTTP client that sends a body.
//   - Client libraries send a whole pipeline before they read. While a client is not reading, the node
//     reads up to 32 MiB ahead, because both sides would otherwise wait for each other.
//   - A client that reads nothing for 30 seconds, or leaves 1,024 pushed messages unread, is
//     disconnected.
package transport
