// Package embedded runs nodes in the test's own process, through the public API of package node.
//
// This package is not a public API and may change in any release.
//
// Such nodes need no binary, and the race detector sees them. Tests that kill, pause or partition a node need the
// processes of package cluster.
//
//	a, b := embedded.RunTwo(t, node.Config{})
//	a.CreateDatabase(t)
//	b.DialDatabase(t).Want("incr n", "1")
package embedded
