package crashes

import (
	"encoding/json"
	"errors"
	"io/fs"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication"
)

// Window is how long a crash or a panic counts as recent.
const Window = 10 * time.Minute

// stateName names the state that exists while a process runs. It is a JSON array of the times of crashes.
const stateName = "running"

// History has the crashes and panics of one node. The zero value is empty. It is safe for concurrent use.
type History struct {
	mu        sync.Mutex // guards the fields below
	crashes   []time.Time
	panics    uint64
	lastPanic time.Time
}

// Start loads the earlier crashes, and records that a process is running. A graceful shutdown must call stop
// before it closes state.
func (h *History) Start(state replication.State, log hclog.Logger) (stop func()) {
	now := time.Now()
	var crashes []time.Time
	if data, err := state.LoadState(stateName); !errors.Is(err, fs.ErrNotExist) {
		var earlier []time.Time
		_ = json.Unmarshal(data, &earlier) // even an unreadable file shows that the last process has crashed
		for _, at := range append(earlier, now) {
			if age := now.Sub(at); 0 <= age && age < Window {
				crashes = append(crashes, now.Add(-age)) // this time has a monotonic clock reading
			}
		}
		log.Info("the previous process did not shut down gracefully", "recent_crashes", len(crashes))
	}
	h.mu.Lock()
	h.crashes = crashes
	h.mu.Unlock()
	data, _ := json.Marshal(crashes) // fails only after the year 9999
	if err := state.SaveState(stateName, data); err != nil {
		log.Warn("cannot record the start, so a crash may not be reported", "error", err)
	}
	return sync.OnceFunc(func() {
		if err := state.RemoveState(stateName); err != nil {
			log.Warn("cannot record the graceful shutdown, so it may be reported as a crash", "error", err)
		}
	})
}

// RecordPanic counts a recovered panic.
func (h *History) RecordPanic() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.panics++
	h.lastPanic = time.Now()
}

// Stats summarizes a History.
type Stats struct {
	// RecentCrashes is the number of crashes within Window.
	RecentCrashes int
	// Panics is the number of recovered panics, and HasRecentPanic is set if the last one was within Window.
	Panics         uint64
	HasRecentPanic bool
}

// Stats returns the current counts.
func (h *History) Stats() Stats {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := Stats{Panics: h.panics, HasRecentPanic: time.Since(h.lastPanic) < Window}
	for _, at := range h.crashes {
		if time.Since(at) < Window {
			s.RecentCrashes++
		}
	}
	return s
}
