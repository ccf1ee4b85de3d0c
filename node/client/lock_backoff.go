package client

import (
	"math/rand/v2"
	"time"
)

const (
	// maxCrowdPause limits the pause of a waiter after the last change of the lock.
	maxCrowdPause = time.Second
	// busyFactor extends a pause while the lock keeps changing, which shows that others are using it.
	busyFactor = 8
	// raceFactor times the duration of a lost race is added to the range of the pauses. That duration
	// grows with the size of the crowd and with the latency of the cluster.
	raceFactor = 4
	// spreadDecay is the divisor by which that range shrinks with each new holder.
	spreadDecay = 16
	// seniorityTime is the wait after which a quarter of the pauses are skipped.
	seniorityTime = 30 * time.Second
)

// crowdBackoff keeps the waiters of a lock from all reacting to the same change. A waiter that has
// lost no race against another waiter does not pause.
type crowdBackoff struct {
	spread time.Duration // the longest pause
}

func (b *crowdBackoff) recordLostRace(took time.Duration) {
	b.spread = min(b.spread+raceFactor*took, maxCrowdPause)
}

func (b *crowdBackoff) recordNewHolder() { b.spread -= b.spread / spreadDecay }

// nextPause returns a random pause, which is shorter the longer the process has waited. Up to half
// of the pauses become 0, so that it can also win against clients that never pause.
func (b *crowdBackoff) nextPause(waited time.Duration) time.Duration {
	credit := float64(waited) / float64(waited+seniorityTime) / 2
	return time.Duration(max(0, rand.Float64()-credit) * float64(b.spread))
}
