package peer

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
)

func TestTheWindowIsOpenWhileTheLinkIsTheLimit(t *testing.T) {
	var w window
	now := time.Now()
	for _, step := range []struct {
		name      string
		lookups   int
		took      time.Duration
		thenPause time.Duration
		want      int
	}{
		{name: "no measurement", want: 1},
		{name: "long link", lookups: 10, took: 2 * time.Millisecond, want: 8},
		{name: "one lost packet", lookups: 1, took: 200 * time.Millisecond, want: 8},
		{name: "busy nodes", lookups: 50, took: 5 * time.Millisecond, want: 1},
		{name: "no further lookups", thenPause: delayLifetime, want: 8},
		{name: "short link", lookups: 50, took: 200 * time.Microsecond, want: 1},
		{name: "short link after long load", lookups: 100_000, took: time.Millisecond, thenPause: delayLifetime, want: 1},
		{name: "longer route", lookups: 4000, took: 20 * time.Millisecond, want: replication.MaxWindow},
	} {
		for range step.lookups {
			now = now.Add(step.took)
			w.observe(step.took, true, now)
		}
		now = now.Add(step.thenPause)
		if got := w.size(now); got != step.want {
			t.Errorf("%s: the window is %d, want %d", step.name, got, step.want)
		}
	}
}

func TestOnlySmallWritesOfDifferentKeysShareTheWindow(t *testing.T) {
	for name, c := range map[string]struct {
		key        func(i int) string
		size, want int
	}{
		"different keys": {func(i int) string { return fmt.Sprint(i) }, 1, 4},
		"a repeated key": {func(i int) string { return fmt.Sprint(i % 2) }, 1, 2},
		"a head":         {func(int) string { return replication.ZeroHeadKey }, 1, 4},
		"large values":   {func(i int) string { return fmt.Sprint(i) }, windowBytes / 2, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			client := NewClient(ClientConfig{MaxQueuedBytes: 1 << 30})
			defer client.Close()
			l := client.newLink("peer")
			l.window.observe(time.Millisecond, true, time.Now())
			responds := make(chan struct{})
			l.writes.send = func(_ context.Context, batch []writeCall) ([][]replication.Outcome, error) {
				<-responds
				return make([][]replication.Outcome, len(batch)), nil
			}
			var calls sync.WaitGroup
			for i := range 6 {
				calls.Add(1)
				call := writeCall{records: []replication.Record{{Key: c.key(i), Value: make([]byte, c.size)}}}
				l.writes.start(call, time.Time{}, func([]replication.Outcome, error) { calls.Done() })
			}
			if inFlight, _ := l.writes.activity(); inFlight != c.want {
				t.Errorf("%s: %d batches are in flight, want %d", name, inFlight, c.want)
			}
			close(responds)
			calls.Wait()
		})
	}
}

func TestWindowReportsTheShortestOfSeveralRoundTrips(t *testing.T) {
	var w window
	for i, took := range []time.Duration{9 * time.Millisecond, 2 * time.Millisecond, 7 * time.Millisecond, time.Second} {
		if got := w.roundTrip(); got != 0 {
			t.Errorf("got %v after %d samples, want no estimate", got, i)
		}
		w.observe(took, false, time.Now())
	}
	if got := w.roundTrip(); got != 2*time.Millisecond {
		t.Errorf("got %v, want 2ms", got)
	}
}
