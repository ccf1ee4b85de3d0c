//go:build linux || darwin || freebsd || windows

package cputime

import (
	"testing"
	"time"
)

func TestOnlyTheGoroutinesOwnWorkCounts(t *testing.T) {
	const work = 100 * time.Millisecond
	waiter := Start()
	defer waiter.Stop()
	done := make(chan struct{})
	go func() {
		defer close(done)
		worker := Start()
		defer worker.Stop()
		for worker.Elapsed() < work {
			continue
		}
	}()
	<-done
	if got := waiter.Elapsed(); got > work/2 {
		t.Errorf("waiting for another goroutine counted as %v of CPU time", got)
	}
}
