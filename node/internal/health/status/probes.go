package status

import (
	"sync"
	"time"
)

const (
	// noticeTime is how long a load balancer may keep sending clients after its last successful health check. It
	// covers two failed checks at an interval of a second, or one at two seconds.
	noticeTime = 3 * time.Second
	// A load balancer differs from a script that waits for readiness by minProbes successful checks in a row, which
	// are between minProbeGap and noticeTime apart.
	minProbes   = 3
	minProbeGap = 400 * time.Millisecond
)

// Probes detects a load balancer from its health checks. The zero value is ready for concurrent use.
type Probes struct {
	mu            sync.Mutex // guards the fields below
	count         int
	counted, last time.Time
}

// NotePassed records a health check that has found the node ready. p may be nil.
func (p *Probes) NotePassed() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.last) > noticeTime {
		p.count = 0
	}
	if now.Sub(p.counted) >= minProbeGap {
		p.count++
		p.counted = now
	}
	p.last = now
}

// TimeToNotice returns how long a load balancer may still send clients if all further checks fail. It is zero without
// a load balancer, and if the node has been unready for long enough.
func (p *Probes) TimeToNotice() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count < minProbes {
		return 0
	}
	return max(0, noticeTime-time.Since(p.last))
}
