package verdict

import (
	"cmp"
	"fmt"
	"slices"
)

// compareReleases orders versions by their numbers, so that 1.10.0 follows 1.9.0.
func compareReleases(a, b string) int {
	numbers := func(version string) []int {
		n := make([]int, 3)
		_, _ = fmt.Sscanf(version, "%d.%d.%d", &n[0], &n[1], &n[2]) // missing numbers count as 0
		return n
	}
	return cmp.Or(slices.Compare(numbers(a), numbers(b)), cmp.Compare(a, b))
}
