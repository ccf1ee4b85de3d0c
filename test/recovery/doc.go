// Package recovery runs the recovery procedures of the manual on clusters with a secret, tokens, TLS and a busy
// database. After each one, the database must be intact or marked as suspect. The tests need the build tag
// system.
package recovery
