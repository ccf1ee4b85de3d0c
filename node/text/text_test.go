package text

import (
	"testing"
	"time"
)

func TestPhrases(t *testing.T) {
	for _, row := range []struct{ got, want string }{
		{Count(1, "copy", "copies"), "1 copy"},
		{Count(0, "copy", "copies"), "0 copies"},
		{Pluralize(uint64(1), "key"), "1 key"},
		{Pluralize(2, "key"), "2 keys"},
		{Enumerate(nil, "or"), ""},
		{Enumerate([]string{"a"}, "or"), "a"},
		{Enumerate([]string{"a", "b"}, "and"), "a and b"},
		{Enumerate([]string{"a", "b", "c"}, "or"), "a, b or c"},
		{FormatRanges([]int{0, 1, 2, 10, 11}), "0-2, 10, 11"},
		{RangeArgument([]int{0, 1, 2, 10, 11}), "0-2,10,11"},
		{TTL(-time.Hour), "0s"},
		{TTL(74 * time.Hour), "3d 2h"},
		{AgoSeconds(252.5), "4m12s"},
	} {
		if row.got != row.want {
			t.Errorf("got %q, want %q", row.got, row.want)
		}
	}
}
