package metrics

import (
	"context"
	"math"
	"time"

	"github.com/protocol7/snakes/node/sleep"
)

// rateInterval is the period over which the current request rates are measured.
const rateInterval = 2 * time.Second

// Run measures the current request rates until ctx is done.
func (a *Applications) Run(ctx context.Context) {
	for last := time.Now(); sleep.For(ctx, rateInterval) == nil; {
		now := time.Now() // the sleep may end late
		for _, counter := range a.tokens.all() {
			counter.measureRate(now.Sub(last))
		}
		for _, counter := range a.databases.all() {
			counter.measureRate(now.Sub(last))
		}
		last = now
	}
}

// measureRate sets the rate from the requests since the last call, which was elapsed ago.
func (c *trafficCounter) measureRate(elapsed time.Duration) {
	requests := c.requests.Load()
	c.rate.Store(math.Float64bits(float64(requests-c.measured) / max(elapsed, time.Millisecond).Seconds()))
	c.measured = requests
}

func (c *trafficCounter) loadRate() float64 { return math.Float64frombits(c.rate.Load()) }

// Rate returns the current requests per second of all clients of a protocol.
func (a *Applications) Rate(protocol Protocol) (total float64) {
	for key, counter := range a.tokens.all() {
		if key.protocol == protocol {
			total += counter.loadRate()
		}
	}
	return total
}
