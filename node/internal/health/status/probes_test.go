package status

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyRegularChecksDelayAShutdown(t *testing.T) {
	for name, c := range map[string]struct {
		checks                int
		interval, since, want time.Duration
	}{
		"no checks":           {0, 0, 0, 0},
		"a script that waits": {20, 10 * time.Millisecond, 0, 0},
		"rare checks":         {5, 10 * time.Second, 0, 0},
		"a balancer":          {3, time.Second, 0, 3 * time.Second},
		"many balancers":      {200, 10 * time.Millisecond, 0, 3 * time.Second},
		"a recent drain":      {5, 2 * time.Second, 2 * time.Second, time.Second},
		"an earlier drain":    {5, time.Second, 4 * time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p Probes
			for range c.checks {
				time.Sleep(c.interval)
				p.NotePassed()
			}
			time.Sleep(c.since)
			if got := p.TimeToNotice(); got != c.want {
				t.Errorf("%s: got %v, want %v", name, got, c.want)
			}
		})
	}
}
