package redisimport

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// The simulated target writes batches in order at a fixed rate. A node rejects every client once its queue
// takes a second.
func TestTheWindowFillsTheTargetButNotItsQueue(t *testing.T) {
	for _, target := range []struct{ perKey, roundTrip time.Duration }{
		{time.Millisecond, time.Millisecond},
		{20 * time.Microsecond, time.Millisecond},
		{200 * time.Microsecond, 400 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			const keys = 200_000
			w := newWindow()
			var writes sync.WaitGroup
			var longestQueue time.Duration
			start := time.Now()
			idleAt := start
			for sent := 0; sent < keys; {
				n := w.batchSize()
				if err := w.acquire(t.Context(), n); err != nil {
					t.Fatal(err)
				}
				sent += n
				began := time.Now()
				queue := max(0, idleAt.Sub(began)) + time.Duration(n)*target.perKey
				idleAt = began.Add(queue)
				longestQueue = max(longestQueue, queue)
				writes.Go(func() {
					time.Sleep(queue + target.roundTrip)
					w.release(n, began)
				})
			}
			writes.Wait()
			if took, ideal := time.Since(start), keys*target.perKey; took > ideal*3/2 || longestQueue >= time.Second {
				t.Errorf("%+v: took %v instead of %v, with a queue of up to %v", target, took, ideal, longestQueue)
			}
		})
	}
}
