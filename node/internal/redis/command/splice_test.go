package command

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestSplicingMatchesPlainSlices(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var c flat
		var want []member
		for step := range rapid.IntRange(1, 100).Draw(t, "steps") {
			from := rapid.IntRange(0, len(want)).Draw(t, "from")
			if count := rapid.IntRange(-3, 5).Draw(t, "count"); count < 0 {
				to := min(from-count, len(want))
				c.deleteRange(from, to)
				want = slices.Delete(want, from, to)
			} else {
				added := make([]member, count)
				for i := range added {
					added[i].Score = float64(10*step + i)
				}
				c.insertAt(from, added...)
				want = slices.Insert(want, from, added...)
			}
			if !slices.EqualFunc(c.list, want, func(a, b member) bool { return a.Score == b.Score }) {
				t.Fatalf("got %v, want %v", c.list, want)
			}
		}
	})
}

// The member in the middle moves whenever a command shifts or copies the collection.
func TestChangesAtTheEndsRarelyMoveTheOtherMembers(t *testing.T) {
	const size = 1000
	for _, row := range []struct{ fill, change string }{
		{"rpush k m%d", "lpush k n%d"},
		{"rpush k m%d", "rpush k n%d"},
		{"zadd k %[1]d m%[1]d", "zadd k -%[1]d n%[1]d"},
		{"zadd k %[1]d m%[1]d", "zrem k m%d"},
		{"sadd k m%d", "srem k m%d"},
		{"hset k m%d v", "hdel k m%d"},
	} {
		var entry Entry
		for i := range size {
			applyLine(&entry, fmt.Sprintf(row.fill, i))
		}
		f := entry.members.container.(*flat)
		middle := func() *member { return &f.list[f.search([]byte("m500"))] }
		moves := 0
		for i := range size / 3 {
			before := middle()
			applyLine(&entry, fmt.Sprintf(row.change, i))
			if middle() != before {
				moves++
			}
		}
		if moves > 10 {
			t.Errorf("%s: the members moved %d times", row.change, moves)
		}
	}
}
