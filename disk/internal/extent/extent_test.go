package extent

import "testing"

func TestRunLength(t *testing.T) {
	for name, test := range map[string]struct {
		extents []Extent
		want    int
	}{
		"single":    {[]Extent{{1, 2}}, 1},
		"adjacent":  {[]Extent{{1, 2}, {2, 5}, {5, 6}}, 3},
		"gap":       {[]Extent{{1, 2}, {2, 3}, {4, 5}}, 2},
		"backwards": {[]Extent{{2, 3}, {1, 2}}, 1},
		"unknown":   {[]Extent{{}, {}}, 1},
		"too long":  {[]Extent{{1, 2}, {2, maxRunBytes + 1}, {maxRunBytes + 1, maxRunBytes + 2}}, 2},
	} {
		if got := runLength(test.extents); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}
