package index

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestSortedListMatchesASortedSlice compares a list with a sorted slice, through splits, merges and
// shared copies, none of which may change later.
func TestSortedListMatchesASortedSlice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		follows := func(n int) func(int) bool { return func(m int) bool { return m < n } }
		want := make([]int, 0, 3000)
		for n := range rapid.IntRange(0, 3000).Draw(t, "begun") {
			want = append(want, 2*n)
		}
		l := newSortedList(want)
		type copied struct {
			parts [][]int
			want  []int
		}
		var copies []copied
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			first, n := rapid.IntRange(-1, 6000).Draw(t, "first"), rapid.IntRange(1, 1000).Draw(t, "n")
			switch rapid.IntRange(0, 2).Draw(t, "step") {
			case 0:
				for m := first; m < first+n; m++ {
					if i, found := slices.BinarySearch(want, m); !found {
						want = slices.Insert(want, i, m)
					}
					l.add(m, follows(m))
				}
			case 1:
				for m := first; m < first+n; m++ {
					if i, found := slices.BinarySearch(want, m); found {
						want = slices.Delete(want, i, i+1)
					}
					l.remove(m, follows(m))
				}
			case 2:
				i, _ := slices.BinarySearch(want, first)
				copies = append(copies, copied{l.shareFrom(follows(first)), slices.Clone(want[i:])})
			}
			i, _ := slices.BinarySearch(want, first)
			if got := slices.Collect(l.valuesFrom(follows(first))); !slices.Equal(got, want[i:]) || l.len != len(want) {
				t.Fatalf("got %d from %d on, of %d, want %d of %d", len(got), first, l.len, len(want)-i, len(want))
			}
			for b := range l.blocks {
				if n := len(l.blocks[b].elements); n == 0 || n > blockLength {
					t.Fatalf("block %d of %d has %d elements", b, len(l.blocks), n)
				}
			}
		}
		if limit := 4*len(want)/blockLength + 2; len(l.blocks) > limit {
			t.Fatalf("%d elements are in %d blocks, want at most %d", len(want), len(l.blocks), limit)
		}
		for i, c := range copies {
			if got := slices.Concat(c.parts...); !slices.Equal(got, c.want) {
				t.Fatalf("copy %d has changed", i)
			}
		}
	})
}
