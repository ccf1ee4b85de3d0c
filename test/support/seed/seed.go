package seed

import (
	"flag"
	"iter"
	"strconv"

	_ "pgregory.net/rapid" // defines the flag rapid.seed

	"github.com/protocol7/snakes/test/support/cluster"
)

// Series yields n seeds for a test that runs many simulations. They are 0 to n-1 by default, and
// another range for each value of RAPID_SEED.
func Series(n int) iter.Seq[uint64] {
	first := (cluster.Seed() - 1) << 20
	return func(yield func(uint64) bool) {
		for i := range uint64(n) {
			if !yield(first + i) {
				return
			}
		}
	}
}

func init() {
	// The command line is parsed later, so it takes precedence.
	if err := flag.Set("rapid.seed", strconv.FormatUint(cluster.Seed(), 10)); err != nil {
		panic(err)
	}
}
