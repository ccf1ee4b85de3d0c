//go:build !race

package cluster

// raceEnabled reports whether this test, and so the nodes, are built with the race detector.
const raceEnabled = false
