// Package settings gossips the configuration of a node, and finds the differences from other nodes that matter to
// clients: in tokens, in scopes with eviction, and in TLS.
//
// The settings travel as JSON in membership.Member.Settings. Those of a node that has sent none are the zero value.
package settings
