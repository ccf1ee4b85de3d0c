// Package transport multiplexes gossip and all other traffic on one port number, using the TCP and
// UDP ports of one address.
//
// This package is not a public API and may change in any release.
//
// It opens the port, separates gossip from other connections by their first byte, and implements
// memberlist's transport interface. It does not interpret requests or decide whether a member is
// reachable.
//
// # Terms
//
//   - packet: one UDP datagram of gossip.
//   - stream: a TCP connection that carries gossip.
//   - request connection: any other TCP connection that starts like a text protocol or TLS.
//   - unclaimed connection: a connection that has been accepted but not yet taken by its consumer.
//     The consumer is memberlist, or the caller of [net.Listener.Accept] on [Transport.Requests].
//
// # Protocol detection
//
// When memberlist has a label, it starts every packet and every stream with the byte 0xF4, whether
// encrypted or not. HTTP starts with a capital letter and a TLS handshake with 0x16. The Redis
// protocol starts with an asterisk, or with a letter for inline commands.
//
//	first byte   goes to
//	0xF4         StreamCh (memberlist)
//	a letter     Requests
//	'*'          Requests
//	a line break Requests, because an empty inline command is ignored
//	0x16         Requests
//	other        closed
//
// The consumer can still read the first byte. [OpensTLS] reports whether the connection starts with
// TLS. Inside TLS, and after a letter, only the consumer can distinguish the protocols.
//
// A memberlist node without a label cannot use this transport. WriteTo rejects its packets with
// [ErrUnlabelled], and the peer closes its streams.
//
// # Invariants
//
//   - A connection has one consumer at a time. A connection that is never claimed is closed.
//   - No connection delays accepting another by more than 500 ms. Once admitted, an unclaimed
//     connection waits in its own goroutine. When there are Config.MaxUnclaimed of them, a new
//     connection evicts the oldest as soon as that one has waited 500 ms.
//   - A stream counts as unclaimed until memberlist has closed it, because only then is it known
//     whether a member sent it. Each stream may send 16 KiB, and all streams share a further 64
//     MiB.
//   - Only Close and StopAccepting stop the transport from accepting connections.
//
// # Failure handling
//
// A client that sends nothing stays connected, unless Config.SniffTimeout is set. A flood of idle
// connections can evict only connections that have sent nothing for 500 ms. Closing the newest
// connection instead would let a thousand idle connections lock everyone out. Once the first byte
// has arrived, timeouts are the consumer's responsibility. Until a consumer takes the connection,
// it waits as it would in a listen backlog.
//
// If the process runs out of file descriptors or accept fails for another reason, the transport
// backs off for 5 ms to 1 s and then retries.
//
// Packets that memberlist does not read in time stay in the kernel's receive buffer, and the kernel
// drops any that do not fit. Gossip is retransmitted anyway, and a second queue would only make
// packets staler. A packet that is not gossip is dropped and counted.
//
// # Overload
//
// Clients that time out and reconnect can keep a process busy with the handshakes of connections that
// they have already left. On Linux, a connection that is accepted late therefore makes the following
// ones wait in a backlog, where they cost no goroutine and no handshake:
//
//   - Gossip and the connections that Config.IsUrgent selects are admitted immediately.
//   - The others are admitted slowly while the process lacks CPU time, so that open connections come
//     first. Once the wait is long, the newest goes first, because its client has the most time left.
//     Addresses with few waiting connections take precedence.
//   - A connection is closed only if its client has left, or if it is the oldest of Config.MaxUnclaimed.
//     Closing it earlier would make its client retry sooner.
//
// # Shutdown
//
// memberlist calls Shutdown, which stops only gossip, because requests in progress may still need
// the port. Streams that arrive later are reset. Closing a listener returned by Requests stops only
// that listener, so that another one can take over the port. Close stops both gossip and requests,
// and waits until all of the transport's goroutines have exited:
//
//	gossip + requests --Shutdown--> requests --Close--> closed
//
// # Example
//
//	port, err := transport.Listen(transport.Config{Bind: "127.0.0.1:9000"})
//	...
//	defer port.Close()
//	gossip := memberlist.DefaultLANConfig()
//	gossip.Label = "snakes" // required
//	gossip.Transport = port
//	members, err := memberlist.Create(gossip)
//	...
//	err = server.Serve(port.Requests())
package transport
