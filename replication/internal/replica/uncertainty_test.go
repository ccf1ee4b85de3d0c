package replica

import (
	"math/rand/v2"
	"testing"
	"time"
)

// Whatever the latencies, a refined range contains a clock that drifts by less than maxDrift, and is
// no wider than the last measurement.
func TestRefinedRangeContainsTheClock(t *testing.T) {
	dice := rand.New(rand.NewPCG(1, 2))
	upTo := func(most time.Duration) time.Duration { return time.Duration(dice.Int64N(int64(most))) }
	for range 200 {
		ppm := time.Duration(dice.IntN(399) - 199)
		clock := func(up time.Duration) time.Time { return time.Unix(1e9, 0).Add(up + up*ppm/1e6) }
		var bounds ClockRange
		var up time.Duration
		for range 50 {
			there, back := time.Microsecond+upTo(50*time.Millisecond), upTo(50*time.Millisecond)
			answered := clock(up + there)
			up += there + back
			rtt := there + back + back/maxDrift
			bounds = bounds.Refine(ClockRange{answered.Add(-back / maxDrift), answered.Add(rtt), up})
			if width := bounds.Latest.Sub(bounds.Earliest); width > rtt+back/maxDrift {
				t.Fatalf("the range is %v wide after an exchange of %v", width, rtt)
			}
			up += upTo(5 * time.Second)
			if now := clock(up); !bounds.At(up).Nearest(now).Equal(now) {
				t.Fatalf("%v at %d ppm is outside %+v", now, ppm, bounds.At(up))
			}
		}
	}
}

func TestRefineKeepsAPreciseMeasurementUntilTheClockIsSet(t *testing.T) {
	at := func(ms int) time.Time { return time.UnixMilli(int64(1e12 + ms)) }
	precise := ClockRange{Earliest: at(0), Latest: at(1)}
	if got := precise.Refine(ClockRange{Earliest: at(-40), Latest: at(40)}); got != precise {
		t.Errorf("after a slow exchange: got %+v, want %+v", got, precise)
	}
	set := ClockRange{Earliest: at(100), Latest: at(140)}
	if got := precise.Refine(set); got != set {
		t.Errorf("after the clock was set: got %+v, want %+v", got, set)
	}
}
