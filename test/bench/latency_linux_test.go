package main

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestMeanLatencyExcludesFailuresAndTheWarmUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ago := func(ms time.Duration) time.Time { return time.Now().Add(-ms * time.Millisecond) }
		s := new(latencySample)
		r := latencyRound{start: ago(100), sample: s}
		r.record(&s.reads, ago(200), nil)
		r.record(&s.reads, ago(200), errors.New("during the warm-up"))
		r.record(&s.reads, ago(2), nil)
		r.record(&s.reads, ago(4), nil)
		r.record(&s.writes, ago(1), errors.New("no quorum"))
		r.record(&s.pickups, ago(10), nil)
		got := s.formatMeans(latencyWorkload{workers: 1}, 2*time.Millisecond)
		if want := "1.50 / - / 5.00"; got != want || s.errors != 2 {
			t.Errorf("got %s round trips and %d errors, want %s and 2", got, s.errors, want)
		}
	})
}
