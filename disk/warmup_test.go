package disk

import (
	"fmt"
	"slices"
	"testing"

	"github.com/protocol7/snakes/disk/index"
)

func TestTheWarmUpSelectsTheNewestValuesThatFit(t *testing.T) {
	const fileBytes = 4096 + inodeCacheBytes
	var entries []index.Entry
	for _, wall := range []int64{3, 9, 1, 7, 5, 8, 2, 6, 4} {
		e := index.Entry{Key: fmt.Sprint("k", wall)}
		e.Meta.Version.Wall = wall
		e.Meta.Deleted = wall == 8
		entries = append(entries, e)
	}
	all := []string{"k9", "k7", "k6", "k5", "k4", "k3", "k2", "k1"}
	for files := range len(all) + 1 {
		keys, omitted := newestKeys(slices.Values(entries), int64(files+1)*fileBytes-1)
		if !slices.Equal(keys, all[:files]) || omitted != len(all)-files {
			t.Errorf("space for %d files: got %v, and %d omitted", files, keys, omitted)
		}
	}
}

func TestLoadsHaveAsManyDiskRequestsAsClients(t *testing.T) {
	for reads, want := range map[int32]int{0: 1, 7: 8, 1000: maxLoadRequests} {
		var s Store
		s.fileReads.pending.Store(reads)
		if got := s.loadConcurrency(); got != want {
			t.Errorf("beside %d reads: got %d, want %d", reads, got, want)
		}
	}
}
