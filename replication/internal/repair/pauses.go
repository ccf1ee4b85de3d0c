package repair

import (
	"context"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/wait"
)

const (
	// minPause is the shortest gap between two ticks that counts as a pause. It is below
	// replica.ExpiryMargin, the smallest clock difference that has an effect.
	minPause  = 400 * time.Millisecond
	pauseTick = minPause / 2
	// backlogTime is the time that a process needs to handle the requests that arrived during a pause.
	backlogTime = time.Second
)

// pauseDetector detects that this process was paused or its machine suspended. Its times are uptimes.
type pauseDetector struct {
	mu                 sync.Mutex // guards the fields below
	lastTick, steadyAt time.Duration
}

// run ticks until ctx is done.
func (d *pauseDetector) run(ctx context.Context, clock *replica.ClusterTime) {
	d.mu.Lock()
	d.lastTick = clock.Read().Up
	d.mu.Unlock()
	for wait.Sleep(ctx, pauseTick) == nil {
		d.tick(clock.Read().Up)
	}
}

// tick records that the process is running, and reports whether a request that it handles now may have
// been delayed by a pause.
func (d *pauseDetector) tick(now time.Duration) (wasPaused bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now-d.lastTick > minPause {
		d.steadyAt = now + backlogTime
	}
	d.lastTick = now
	return now < d.steadyAt
}
