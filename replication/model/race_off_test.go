//go:build !race

package model

// The race detector slows programs down tenfold, and does not help to detect mutants.
const (
	checks     = "150" // random programs that an ordinary test runs
	runMutants = true
)
