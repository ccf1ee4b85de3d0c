// Package credentials loads the secrets, tokens and certificate of a node, reloads them when their files change, and
// configures TLS on the node's port. Packages secret, token and certs define the formats.
//
// A [Store] outlives a node that restarts within its process, and the new node reloads only files that change later.
// The [Endpoint] and the [Reloader] belong to one node.
//
// # Secrets and TLS
//
// With a secret, the port accepts TLS from nodes, identified by ALPN, and plain HTTP from clients.
// If the node also has a certificate for clients, clients must use TLS too. After the secret file
// is reloaded, requests to other nodes use new connections, so that no connection depends on a
// secret that is about to be removed. Requests on connections that were authenticated with a
// removed secret are rejected.
package credentials
