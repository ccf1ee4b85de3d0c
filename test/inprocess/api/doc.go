// Package api tests the HTTP API and access control: commands, locks, waiting reads, tokens, secrets and
// certificates.
//
// The nodes run in the process of the test; see package embedded.
package api
