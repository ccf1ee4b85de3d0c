// Package lifecycle tests how nodes start, form a cluster, restart and stop, through Open, Serve and Start.
//
// The nodes run in the process of the test; see package embedded.
package lifecycle
