package journal

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// bad returns a read hook that fails reads of a part of a file.
func bad(file string, h hole, failure error) func(string, int64, int64) error {
	return func(name string, from, to int64) error {
		if name == file && h.overlaps(from, to) {
			return failure
		}
		return nil
	}
}

// sectors returns a journal of two segments of four pages each, and its entries. An entry takes a
// little more than a tenth of a page.
func sectors(t *testing.T) (Config, *memFiles, []string, []Position) {
	files := newFiles()
	cfg := Config{Directory: files, SegmentBytes: 4 * pageSize, ReservedBytes: 48, IsTemporary: passing}
	j, err := Open(cfg, 1, new(replayed).replay)
	if err != nil {
		t.Fatal(err)
	}
	var entries []string
	var at []Position
	for i := range 50 {
		entries = append(entries, fmt.Sprint(i, strings.Repeat("x", pageSize/10)))
		at = append(at, mustAppend(t, j, entries[i])...)
	}
	if _, current := j.Segments(); current != 2 {
		t.Fatalf("got %d segments, want 2", current)
	}
	return cfg, files, entries, at
}

// TestUnreadableSectorLosesOnlyItsFrames checks that an unreadable page costs no other
// frames, wherever it is, and that its segment is not written to any more.
func TestUnreadableSectorLosesOnlyItsFrames(t *testing.T) {
	cfg, files, entries, at := sectors(t)
	for _, segment := range []uint64{1, 2} {
		for first := int64(pageSize); first < 4*pageSize; first += pageSize {
			synctest.Test(t, func(t *testing.T) {
				cfg, files, h := cfg, files.clone(), hole{first, first + pageSize}
				cfg.Directory = files
				files.onRead = bad(segmentName(segment), h, syscall.EIO)
				var want []string
				for i, p := range at {
					if end := p.Offset + entryHeadSize + int64(len(entries[i])); p.Segment != segment || !h.overlaps(p.Offset-frameHeadSize, end) {
						want = append(want, entries[i])
					}
				}
				files.on = func(op, file string) error {
					if file == segmentName(segment) && op != "remove" {
						t.Errorf("%s of a segment with a sector that cannot be read", op)
					}
					return nil
				}
				lost := len(want) < len(entries)
				for n := range 2 {
					r := new(replayed)
					j, err := Open(cfg, 1, r.replay)
					if err != nil {
						t.Fatal(err)
					}
					slices.Sort(r.entries) // the last frame is appended again
					got, wanted := slices.Compact(r.entries), slices.Sorted(slices.Values(want))
					if !slices.Equal(got, wanted) || n == 0 && lost != (len(r.damage) > 0) {
						t.Errorf("sector %d of segment %d, time %d: got %d entries and damage %v, want %d and damage %v",
							first/pageSize, segment, n, len(got), r.damage, len(want), lost)
					}
					want = append(want, fmt.Sprint("new", n))
					mustAppend(t, j, want[len(want)-1])
					if n == 1 {
						ended, err := j.Rotate()
						if err == nil {
							err = j.Remove(ended)
						}
						if err != nil || files.files[segmentName(segment)] != nil {
							t.Errorf("got %v, and the segment is there: %v", err, files.files[segmentName(segment)] != nil)
						}
					}
				}
			})
		}
	}
}

// TestUnreadableHeaderLosesOnlyItsSegment checks that an unreadable header costs the entries of its segment,
// and nothing if the segment only waits to be removed.
func TestUnreadableHeaderLosesOnlyItsSegment(t *testing.T) {
	cfg, files, entries, at := sectors(t)
	for from := range uint64(2) {
		synctest.Test(t, func(t *testing.T) {
			cfg, files := cfg, files.clone()
			cfg.Directory = files
			files.onRead = bad(segmentName(1), hole{0, pageSize}, syscall.EIO)
			r := new(replayed)
			j, err := Open(cfg, from+1, r.replay)
			if err != nil {
				t.Fatal(err)
			}
			second := slices.IndexFunc(at, func(p Position) bool { return p.Segment == 2 })
			if !slices.Equal(r.entries, entries[second:]) || len(r.damage) != 1-int(from) {
				t.Errorf("from %d: got %d entries and damage %v, want %d", from+1, len(r.entries), r.damage, len(entries)-second)
			}
			if err := j.Remove(1); err != nil || len(files.files) != 1 {
				t.Errorf("from %d: got %v and %d files, want one segment, and no spare", from+1, err, len(files.files))
			}
		})
	}
}

// Open retries for a while before it skips a part of a segment, and fails if the whole disk is
// unreadable.
func TestOpenRetriesFailedReads(t *testing.T) {
	cfg, files, entries, _ := sectors(t)
	synctest.Test(t, func(t *testing.T) {
		began, failing := time.Now(), bad(segmentName(2), hole{0, pageSize}, syscall.EIO)
		files.onRead = func(name string, from, to int64) error {
			if time.Since(began) > defaultRetryTimeout/2 {
				return nil
			}
			return failing(name, from, to)
		}
		r := new(replayed)
		if _, err := Open(cfg, 1, r.replay); err != nil || len(r.damage) > 0 || len(r.entries) != len(entries) {
			t.Errorf("got %d entries, damage %v and %v, want %d", len(r.entries), r.damage, err, len(entries))
		}
		files.onRead = bad(segmentName(2), hole{0, 4 * pageSize}, syscall.EIO)
		if _, err := Open(cfg, 1, r.replay); err == nil || len(r.damage) > 0 {
			t.Errorf("without a disk: got %v and damage %v, want an error", err, r.damage)
		}
	})
}
