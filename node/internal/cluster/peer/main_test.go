package peer

import (
	"flag"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // the parallel tests mostly wait; a flag on the command line overrides this
	goleak.VerifyTestMain(m)
}
