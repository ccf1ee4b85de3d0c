package lifecycle

import (
	"testing"

	"github.com/protocol7/snakes/test/support/nodetest"
	_ "github.com/protocol7/snakes/test/support/seed" // fixes the seed of property tests
)

func TestMain(m *testing.M) { nodetest.Main(m) }
