package clock_test

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/clock"
)

func TestOnlyTheWallClockIsMoved(t *testing.T) {
	now := time.Now()
	for _, d := range []time.Duration{24 * time.Hour, -24 * time.Hour, 50 * 365 * 24 * time.Hour} {
		moved := clock.Moved(now, d)
		if got := moved.Round(0).Sub(now.Round(0)); got != d {
			t.Errorf("the wall clock is moved by %v, want %v", got, d)
		}
		if got := moved.Sub(now); got != 0 {
			t.Errorf("the monotonic clock is moved by %v", got)
		}
	}
}
