// Package nearby discovers a cluster's nodes on the local network by multicast DNS.
//
// This package is not a public API and may change in any release.
//
// A node that searches for other nodes also responds to their queries, as an instance of the
// service "_snakes._tcp" (RFC 6763). Anyone on the network can respond, so this package does not
// decide which nodes may join. Package membership decides which addresses to dial and when to
// bootstrap a cluster.
//
//	b := &nearby.Beacon{ID: id, Cluster: "snakes", Address: address, LookupHost: lookupHost}
//	go b.Answer(ctx)
//	others, err := b.Find(ctx)
package nearby
