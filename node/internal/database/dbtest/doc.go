// Package dbtest provides a cluster of one node in memory, with faults on request, for the tests of the engine and the
// layers above it. Tests create that node within a synctest bubble.
package dbtest
