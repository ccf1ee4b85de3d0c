package index

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestMemoryMatchesTheHeap(t *testing.T) {
	for kind, meta := range map[string]replication.Meta{"values": {}, "expiring values": {Ends: 1}, "tombstones": {Deleted: true}} {
		before, random := liveHeap(), rand.New(rand.NewPCG(1, 2))
		x := New(0, nil)
		x.FinishLoading()()
		for i := range uint64(50_000) {
			meta.Version.Dot = version.Dot{Origin: 1, Counter: i + 1}
			x.Set(Entry{Key: fmt.Sprintf("session:%032x", random.Uint64()), Meta: meta})
		}
		heap := liveHeap() - before
		got := x.Memory()
		if t.Logf("%s: %d bytes each on the heap, estimated %d", kind, heap/50_000, got.Used/50_000); got.Used < heap*3/4 || got.Used > heap*5/4 {
			t.Errorf("%s: estimated %d bytes, but the heap grew by %d", kind, got.Used, heap)
		}
	}
}

func TestRemovedEntriesLeaveReusableMemory(t *testing.T) {
	x := New(0, nil)
	x.FinishLoading()()
	empty := x.Memory()
	meta := replication.Meta{Version: version.Version{Dot: version.Dot{Origin: 1, Counter: 1}}}
	x.Set(Entry{Key: "old", Meta: meta})
	full := x.Memory()
	x.Remove("old")
	if got := x.Memory(); got.Reusable != 56 || got.Used != full.Used-56-entryOverhead || got.Entries != empty.Entries {
		t.Errorf("after the removal: got %+v, want one cell of 56 bytes less than in %+v", got, full)
	}
	if !x.CanReuse("new") || x.CanReuse("a much longer key") {
		t.Error("only a key of about the same length can reuse the cell")
	}
	if x.Set(Entry{Key: "new", Meta: meta}); x.Memory() != full {
		t.Errorf("after the reuse: got %+v, want %+v", x.Memory(), full)
	}
}
