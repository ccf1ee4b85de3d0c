package seed

import (
	"flag"
	"strconv"

	_ "pgregory.net/rapid" // defines the flag rapid.seed

	"github.com/protocol7/snakes/test/cluster"
)

func init() {
	// The command line is parsed later, so it takes precedence.
	if err := flag.Set("rapid.seed", strconv.FormatUint(cluster.Seed(), 10)); err != nil {
		panic(err)
	}
}
