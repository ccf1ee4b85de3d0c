// Package lifecycle connects a node's membership to its replication, and decides how the node leaves
// and rejoins its cluster.
//
// It opens no file and no socket, so package node and the simulation in its subdirectory run the
// same code.
//
//   - [Bridge] turns each membership snapshot into a replication view, and [PubSubViews] into one for pub/sub.
//   - [Leaver] removes a running node from its cluster, on request or because it is surplus.
//   - [PlanArchive] decides which data and state a node keeps when it has to rejoin.
package lifecycle
