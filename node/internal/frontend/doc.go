// Package frontend groups what HTTP and the Redis protocol share: credentials, the checks of scopes
// and size limits, backpressure, client connections, the kinds of error, the encoding of names as
// keys and the request log.
//
// It imports no other group.
package frontend
