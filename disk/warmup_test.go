package disk

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/disk/index"
)

func TestWarmUpSelectsTheNewestValuesThatFit(t *testing.T) {
	const fileBytes = 4096 + inodeCacheBytes
	var entries []index.Entry
	for _, wall := range []int64{3, 9, 1, 7, 5, 8, 2, 6, 4} {
		e := index.Entry{Key: fmt.Sprint("k", wall)}
		e.Meta.Version.Wall = wall
		e.Meta.Deleted = wall == 8
		entries = append(entries, e)
	}
	all := []string{"k9", "k7", "k6", "k5", "k4", "k3", "k2", "k1"}
	for files := range len(all) + 1 {
		keys, omitted := newestKeys(slices.Values(entries), int64(files+1)*fileBytes-1)
		if !slices.Equal(keys, all[:files]) || omitted != len(all)-files {
			t.Errorf("space for %d files: got %v, and %d omitted", files, keys, omitted)
		}
	}
}

func TestLoadsHaveAsManyDiskRequestsAsClients(t *testing.T) {
	for reads, want := range map[int32]int{0: 1, 7: 8, 1000: maxLoadRequests} {
		var s Store
		s.fileReads.pending.Store(reads)
		if got := s.loadConcurrency(); got != want {
			t.Errorf("beside %d reads: got %d, want %d", reads, got, want)
		}
	}
}

func TestOnlyAnOverloadYieldsToTheWarmUp(t *testing.T) {
	for name, end := range map[string]func(endPriority func()){
		"the files are loaded": func(endPriority func()) { endPriority() },
		"the time has passed":  func(func()) { time.Sleep(priorityTime) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var s Store
				endPriority := s.beginPriority(t.Context())
				defer endPriority()
				var reading atomic.Int32
				var readers sync.WaitGroup
				defer readers.Wait()
				finish := make(chan struct{})
				defer close(finish)
				start := func(count, want int) {
					t.Helper()
					for range count {
						readers.Go(func() {
							defer s.YieldToWarmUp()()
							reading.Add(1)
							<-finish
						})
					}
					synctest.Wait()
					if got := int(reading.Load()); got != want {
						t.Errorf("got %d reads on the disk, want %d", got, want)
					}
				}
				start(overloadReads-1, overloadReads-1)
				start(50, overloadReads-1+yieldingReads)
				if got := s.loadConcurrency(); got != maxLoadRequests || s.WarmUp().FileReads != overloadReads+49 {
					t.Errorf("got %d requests and %+v, want the waiting reads to count", got, s.WarmUp())
				}
				end(endPriority)
				start(1, overloadReads+50)
			})
		})
	}
}

func TestWarmUpWithPriorityDoesNotMakeTheDiskSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Store
		defer s.beginPriority(t.Context())()
		d := &limitedDisk{service: 20 * time.Millisecond} // the share that the warm-up leaves
		began := time.Now()
		var clients sync.WaitGroup
		defer clients.Wait()
		for range 2 * overloadReads {
			clients.Go(func() {
				for time.Since(began) < priorityTime+3*meterWindow {
					done := s.YieldToWarmUp()
					_, _ = s.fileReads.measure(func() ([]byte, error) { return d.ReadFile("") })
					done()
				}
			})
		}
		d.readFor(&s.fileReads, minQueue, priorityTime-time.Second) // for writes, which do not yield
		if s.WarmUp().IsSlow {
			t.Error("the disk counts as slow during the priority of the warm-up")
		}
		if clients.Wait(); !s.WarmUp().IsSlow {
			t.Error("the disk does not count as slow although its rate has stayed low")
		}
	})
}
