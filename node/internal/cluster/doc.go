// Package cluster groups the protocol between nodes, and a node's way into and out of its cluster.
//
// It may import the groups frontend, database and service.
package cluster
