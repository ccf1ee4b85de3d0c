package sentinel

import (
	"testing"
	"time"
)

func TestOnlyAFarMasterStepsDown(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		distances []time.Duration
		isSettled bool
		draining  []int
		want      int
	}{
		"far":                      {distances: []time.Duration{30 * ms, ms, ms}, isSettled: true, want: 1},
		"the next one is far too":  {distances: []time.Duration{30 * ms, 30 * ms, ms, ms, ms}, isSettled: true, want: 2},
		"not measured for long":    {distances: []time.Duration{30 * ms, ms, ms}},
		"all are far":              {distances: []time.Duration{70 * ms, 30 * ms, 30 * ms}, isSettled: true},
		"a small difference":       {distances: []time.Duration{5 * ms, ms / 10, ms / 10}, isSettled: true},
		"the others do not report": {distances: []time.Duration{30 * ms, 0, 0}, isSettled: true},
		"the near ones are drained": {
			distances: []time.Duration{30 * ms, ms, ms}, isSettled: true, draining: []int{1, 2},
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, len(test.distances), func(c *cluster) {
				c.wantMaster(0, 0, 1, 2)
				for _, i := range test.draining {
					c.setHealth(i, Degraded)
				}
				c.change(func() {
					for i, n := range c.nodes {
						n.distance = test.distances[i]
						n.isSettled = test.isSettled
					}
				})
				for range 5 {
					time.Sleep(2 * distanceInterval)
					c.wantMaster(test.want, 2, 1, 0)
				}
				c.change(func() {
					if got, want := c.nodes[0].releases, min(1, test.want); got != want {
						t.Errorf("the first master released its clients %d times, want %d", got, want)
					}
				})
			})
		})
	}
}
