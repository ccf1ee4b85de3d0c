package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/protocol7/snakes/replication/internal/wait"
)

const (
	// followInterval is how often the cluster time is compared with the wall clock.
	followInterval = time.Second
	// saveTimeInterval is how often the cluster time is saved, beside when the wall clock was set.
	// Rarer, and values live longer after a power cut if the wall clock starts in the past.
	saveTimeInterval = 10 * time.Minute
)

// savedTime is the cluster time at one moment.
type savedTime struct {
	at     time.Time
	ahead  time.Duration // of the wall clock
	uptime time.Duration
	boot   string // Config.Boot, or noBoot
}

// noBoot stands for a start of the machine that has no name.
const noBoot = "-"

// parseSavedTime parses what savedTime.encode returned. Nodes of commit 9b1b01d save the first
// number alone.
func parseSavedTime(text []byte) (s savedTime, err error) {
	var at, ahead, uptime int64
	n, err := fmt.Sscan(string(text), &at, &ahead, &uptime, &s.boot)
	if n != 1 && n != 4 {
		return savedTime{}, fmt.Errorf("parse the time %q: %w", text, err)
	}
	s.at = time.UnixMilli(at)
	s.ahead = time.Duration(ahead) * time.Millisecond
	s.uptime = time.Duration(uptime) * time.Millisecond
	return s, nil
}

func (s savedTime) encode() []byte {
	return fmt.Appendf(nil, "%d %d %d %s", s.at.UnixMilli(), s.ahead.Milliseconds(), s.uptime.Milliseconds(), s.boot)
}

// snapshot returns the time to be saved.
func (t *ClusterTime) snapshot() savedTime {
	t.mu.RLock()
	defer t.mu.RUnlock()
	up := t.uptime()
	return savedTime{at: t.base.Add(up), ahead: t.ahead, uptime: up}
}

// KeepTime compares the cluster time with the wall clock, and saves it, until ctx ends and once
// more then.
func (r *Replica) KeepTime(ctx context.Context) {
	var last savedTime
	for hasEnded := false; !hasEnded; {
		hasEnded = wait.Sleep(ctx, followInterval) != nil
		if set := r.Time.followWall(); set != 0 {
			r.logger.Warn("wall clock was changed; expiry ignores the change", "by", set.Round(time.Millisecond))
		}
		now := r.Time.snapshot()
		isDue := hasEnded || last.at.IsZero() || now.uptime-last.uptime >= saveTimeInterval || (now.ahead-last.ahead).Abs() > ExpiryMargin
		if _, known := r.ClusterTime(); !known || !isDue {
			continue
		}
		if now.boot = r.boot; r.Memory.saveTime(now) {
			last = now
		}
	}
}

// loadTime reads the time that an earlier process saved. Without it, the wall clock alone counts at
// the start.
func (m *Memory) loadTime() {
	for _, name := range []string{timeState, wallTimeState} {
		var err error
		if m.savedTime, err = load(m.state, name, savedTime{}, parseSavedTime); err != nil {
			m.logger.Warn("cannot read the last saved time", "error", err)
		}
		if !m.savedTime.at.IsZero() {
			return
		}
	}
}

// saveTime reports whether t was saved.
func (m *Memory) saveTime(t savedTime) bool {
	if err := m.state.SaveState(timeState, t.encode()); err != nil {
		m.logger.Warn("cannot save the time", "error", err)
		return false
	}
	return true
}
