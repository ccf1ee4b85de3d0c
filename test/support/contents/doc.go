// Package contents reads all keys from each node, and checks them against that node's digest and
// against the other nodes. Package faults uses it after each round, and package power after each
// power cut.
//
// The digest also covers internal records, such as the heads of databases. Their versions come from
// the node's data directory, so the node must be idle enough to flush its files.
//
// This package is not a public API and may change in any release.
package contents
