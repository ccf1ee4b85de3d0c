// Package contents reads all keys from each node, and checks them against that node's digest and
// against the other nodes. Package faults uses it after each round, and package power after each
// power cut.
//
// This package is not a public API and may change in any release.
package contents
