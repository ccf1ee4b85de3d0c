// Package status decides whether a node is ready, and describes the cluster as the node sees it.
//
// HTTP, the Redis protocol, Sentinel, metrics and the supervisor all use the same [Reporter], so they
// agree. It reads only local state and sends no requests. Package verdict turns the views of several
// nodes into a diagnosis.
package status
