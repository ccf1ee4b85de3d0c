//go:build e2e

package faults

import (
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// TestSampleOfFaults runs every sixth fault, starting at one that the commit selects.
// TestFaults in the system tier runs all of them.
func TestSampleOfFaults(t *testing.T) {
	const samples = 6
	first := cluster.Sample(t) % samples
	var sample []fault
	for i, f := range allFaults() {
		if i%samples == first {
			sample = append(sample, f)
		}
	}
	runFaults(t, sample)
}
