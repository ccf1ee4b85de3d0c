// Package webtest sends requests to a node over real sockets, for the tests of packages node, api,
// page, peer and web.
//
// This package is not a public API and may change in any release.
//
// It understands HTTP, event streams and log lines, but knows no specific routes. Its functions
// fail the test instead of returning errors. A test also fails if it leaks a goroutine.
//
//	n := webtest.Start(t, server, nil)
//	if a := n.Request("GET", "/foo", ""); a.StatusCode != 404 { ... }
package webtest
