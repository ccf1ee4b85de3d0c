package keyspace

import (
	"strings"
	"testing"
)

func TestNameBufferPreservesTheKeptNames(t *testing.T) {
	var buffer nameBuffer
	var kept [][]byte
	textOf := func(length int) string { return strings.Repeat(string(rune('a'+length%26)), length) }
	for length := range 2 * maxSharedName {
		buffer.copy("a name that does not match")
		name := buffer.copy(textOf(length))
		buffer.keep(name)
		kept = append(kept, name)
	}
	for length, name := range kept {
		if name == nil || string(name) != textOf(length) {
			t.Errorf("got %q, want %q", name, textOf(length))
		}
	}
}

func TestNameBufferSharesAllocations(t *testing.T) {
	allocations := testing.AllocsPerRun(10, func() {
		var buffer nameBuffer
		for range 1000 {
			buffer.keep(buffer.copy("session:0123456789abcdef"))
		}
	})
	if allocations > 20 {
		t.Errorf("got %v allocations for 1,000 names, want at most 20", allocations)
	}
}
