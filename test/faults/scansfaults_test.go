//go:build e2e

package faults

import "testing"

func TestScansAreCompleteWhileOwnersFail(t *testing.T) {
	t.Parallel()
	testScans(t, "")
}
