//go:build e2e

package faults

import "testing"

// TestSampleOfFaults runs every sixth fault. TestFaults in the system tier runs all of them.
func TestSampleOfFaults(t *testing.T) {
	var sample []fault
	for i, f := range allFaults() {
		if i%6 == 0 {
			sample = append(sample, f)
		}
	}
	runFaults(t, sample)
}
