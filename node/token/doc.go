// Package token maps a client's access token to its role.
//
// The caller extracts the token from a request and decides which role the request requires. A token
// file has one line per token:
//
//	read  2Wc5yDpYxSbcX8eA9rXcw3q1GZbYV0kq
//	admin M8hJ0iQ1vS7n4uFz6LkTtRxPp3aGdWeB
//
// The roles are read, write and admin, and each includes the permissions of the roles before it.
// Several tokens may have the same role, so that a token can be rotated, or revoked for a single
// client.
//
// # Invariants
//
//   - Only hashes of tokens are kept in memory. No error and no fmt output contains any part of a
//     token.
//   - The time that a lookup takes does not depend on the stored tokens.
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
//	if tokens.Role(text) >= token.Write {
package token
