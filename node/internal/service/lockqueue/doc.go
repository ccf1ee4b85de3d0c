// Package lockqueue lets requests wait for single-holder locks at a node. Package lockstate has the
// rules for a lock's value, and package api serves the routes.
//
// Each lock has a queue in order of arrival. Only its first waiter follows the key and updates it, so
// the cost of a turn does not depend on the number of waiters. Two other kinds of request act without
// being first: one whose wait is over, and a retry whose ID already holds the lock.
//
// All requests for a lock share one observation of its holder. It outlasts them by a minute, so that a
// client that polls replaces a dead holder as soon as a waiter would.
//
// The package starts no goroutines, and keeps nothing that safety depends on. A client whose node
// fails repeats its request on another node, with the time that it has waited.
//
// # Disconnected clients
//
// A grant is undone if its client has left before Acquire returns, which is before the response starts.
// That applies only to a new grant, and only while its count of renewals is unchanged. A retry through
// any node, or a client's own conditional write, raises that count before the client relies on the lock.
package lockqueue
