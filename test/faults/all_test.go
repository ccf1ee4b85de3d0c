//go:build system

package faults

import "testing"

// TestFaults runs every fault. Nothing that a client can observe may be wrong.
func TestFaults(t *testing.T) { runFaults(t, allFaults()) }
