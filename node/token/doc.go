// Package token reads and edits token files, and maps a client's access token to its [Grant].
//
// This package is not a public API and may change in any release.
//
// The caller extracts the token from a request and decides which role the request requires. Package
// node/internal/frontend/access enforces scopes and size limits, and package node/internal/service/tokenstore adds the
// tokens that the cluster stores. A token file has one line per token:
//
//	admin M8hJ0iQ1vS7n4uFz6LkTtRxPp3aGdWeB
//	write 2Wc5yDpYxSbcX8eA9rXcw3q1GZbYV0kq name=shop db=1 max-size=2GiB
//
// The roles are monitor, read, write and admin, and each includes the permissions of the roles
// before it. Several tokens may have the same role and name, so that a token can be rotated, or
// revoked for a single client.
//
// # Invariants
//
//   - Only hashes of tokens are kept in memory. No error and no fmt output contains any part of a
//     token.
//   - The time that an unsuccessful lookup takes does not depend on the valid tokens.
//
// # Invalid files
//
// A file is rejected as a whole if other users can read it, if it is empty, or if it has an invalid
// line. Loading part of a file would lock out some clients while admitting others.
//
// # Example
//
//	tokens, err := token.Load("tokens.txt")
//	...
//	if grant := tokens.Lookup(text); grant.Role >= token.Write && grant.Reaches(key) {
package token
