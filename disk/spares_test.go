package disk

import (
	"slices"
	"strings"
	"testing"
)

// busyStore returns a store that has made some checkpoints, and a function that writes until the
// next one is made. Each checkpoint runs late bytes after it is due.
func busyStore(t *testing.T, files *memFS, room *Space, late int64) (*Store, func()) {
	s := mustOpen(t, Config{
		fs: files, segmentBytes: 128 << 10, CheckpointBytes: 1 << 20, noGoroutines: true,
		querySpace: func() (Space, error) { return *room, nil },
	})
	n := 0
	round := func() {
		for s.bytesSinceCheckpoint() < s.checkpointThreshold()+late-s.segmentBytes { // the checkpoint begins one more
			n++
			apply(t, s, put("foo", n, strings.Repeat("v", 10<<10)))
		}
		must(t, s.checkpoint())
	}
	round()
	round()
	return s, round
}

func countSpares(t *testing.T, files *memFS) int {
	names, err := files.List(journalDir)
	must(t, err)
	return len(slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "spare") }))
}

func TestBusyStoreFillsNoSegmentsWithZeros(t *testing.T) {
	for _, late := range []int64{0, 768 << 10} {
		files, created := newMemFS(), 0
		_, round := busyStore(t, files, new(Space), late)
		files.on = func(s step) error {
			if isStep("create", "journal/*")(s) {
				created++
			}
			return nil
		}
		for range 3 {
			round()
		}
		if created > 0 {
			t.Errorf("checkpoints %d bytes late: %d files were created for segments, want all to be reused", late, created)
		}
	}
}

func TestSpareSegmentsAreRemovedWhenSpaceIsShort(t *testing.T) {
	for name, test := range map[string]struct {
		act  func(t *testing.T, s *Store, files *memFS, room *Space) *memFS
		want int
	}{
		"not while there is plenty": {func(t *testing.T, s *Store, files *memFS, _ *Space) *memFS {
			must(t, s.findSpace())
			return files
		}, 7}, // the segments between two checkpoints, less the current one
		"when space is scarce": {func(t *testing.T, s *Store, files *memFS, room *Space) *memFS {
			must(t, s.prepareSegment())
			*room = Space{Free: 3 * uint64(s.segmentBytes), Size: 1 << 40}
			s.freeSpace.invalidate()
			must(t, s.findSpace())
			return files
		}, 1},
		"at Close": {func(t *testing.T, s *Store, files *memFS, _ *Space) *memFS {
			must(t, s.Close())
			return files
		}, 0},
		"after a crash": {func(t *testing.T, _ *Store, files *memFS, _ *Space) *memFS {
			files = files.kill()
			mustOpen(t, Config{fs: files, segmentBytes: 128 << 10, noGoroutines: true})
			return files
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			files, room := newMemFS(), new(Space)
			s, _ := busyStore(t, files, room, 0)
			if got := countSpares(t, test.act(t, s, files, room)); got != test.want {
				t.Errorf("got %d spares, want %d", got, test.want)
			}
		})
	}
}
