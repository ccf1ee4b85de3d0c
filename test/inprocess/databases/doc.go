// Package databases tests the Redis protocol and the databases: commands, transactions, blocking, scripts,
// limits, and the creation of a database at its first use.
//
// The nodes run in the process of the test; see package embedded.
package databases
