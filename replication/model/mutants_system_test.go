//go:build system

package model

import "testing"

func TestRemainingShortcutsAreNoticed(t *testing.T) {
	tryMutants(t, func(i int) bool { return i%sampleEvery != 0 })
}
