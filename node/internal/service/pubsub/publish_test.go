package pubsub

import (
	"sync"
	"testing"
	"time"
)

// Without gathering, each batch would hold only the few messages of one round trip.
func TestBusyLinksSendFewerBatchesAndQuietOnesDoNotWait(t *testing.T) {
	const (
		publishers = 32
		rounds     = 50
		delay      = 100 * time.Microsecond
	)
	simulate(t, "a b", func(w *world) {
		w.setFate(func(string, string, bool) fate { return fate{delay: delay} })
		var running sync.WaitGroup
		for i := range publishers {
			running.Go(func() {
				for range rounds {
					time.Sleep(time.Duration(i+1) * 25 * time.Microsecond)
					w.publish("a", "busy", 0)
				}
			})
		}
		running.Wait()
		w.change(func() {
			if perBatch := publishers * rounds / w.requests; perBatch < 12 {
				w.t.Errorf("got %d messages per batch", perBatch)
			}
		})
		for _, limit := range []time.Duration{gatherTime + delay, delay} {
			began := time.Now()
			w.publish("a", "alone", 0)
			if took := time.Since(began); took > limit {
				w.t.Errorf("a single message took %v of fake time, want at most %v", took, limit)
			}
		}
	})
}
