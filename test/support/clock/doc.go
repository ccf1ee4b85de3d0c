// Package clock moves the wall clock without moving the monotonic clock, as happens when a machine
// is suspended or its clock is corrected.
//
// This package is not a public API and may change in any release.
//
// Moved does this to a single time value, for unit tests. A [Program] is a build of snakes whose
// wall clock a test can move while nodes are running. Its first build takes a minute, because it
// recompiles the standard library.
package clock
