//go:build e2e

package faults

import "testing"

// Each round rotates a token while a member and the replica have a fault, and fall behind by thousands of keys.
func TestStoredTokensUnderFaults(t *testing.T) {
	t.Parallel()
	testStoredTokens(t, "")
}
