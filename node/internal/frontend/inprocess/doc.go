// Package inprocess connects an application to the node that it embeds.
//
// The application sends ordinary HTTP requests over connections that exist only in memory. The node
// accepts them like those of its port, so that limits, draining and shutdown apply to both.
//
// A request counts as in-process only because of the Go type of its connection's address. No header,
// token or network address has that effect, so no other process can obtain the same access.
//
// [NameFields] rewrites messages for such an application, which sets fields instead of flags.
package inprocess
