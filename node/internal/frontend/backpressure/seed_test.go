package backpressure_test

import _ "github.com/protocol7/snakes/test/support/seed" // fixes the seed of property tests
