//go:build e2e

package main

import "testing"

func TestScriptsBeyondTheSample(t *testing.T) {
	runScripts(t, isE2EScript)
}
