package backups

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/sleep"
)

// destinationRetry is the time between two checks of an unusable destination.
const destinationRetry = 10 * time.Second

// CheckDestination prepares the destination of a node that has just started. If it is unusable, the
// log and the status have the reason, even on a node whose turn to take a backup has not come.
// CheckDestination reports whether the destination is usable.
func (s *Scheduler) CheckDestination(ctx context.Context) bool {
	reason := ""
	if err := backupstore.Prepare(ctx, s.Destination); err != nil && ctx.Err() == nil {
		reason = explainReadOnly(err, s.Destination).Error()
	}
	t := s.Tracker
	t.mu.Lock()
	isNew := t.destinationError == "" && reason != ""
	t.destinationError = reason
	t.mu.Unlock()
	if isNew {
		t.cfg.Log.Error("the destination of --backup-to is unusable", "error", reason)
	}
	return reason == ""
}

// RecheckDestination repeats CheckDestination until it succeeds or ctx is done.
func (s *Scheduler) RecheckDestination(ctx context.Context) {
	for sleep.For(ctx, min(destinationRetry, s.Tracker.cfg.Interval)) == nil {
		if s.CheckDestination(ctx) {
			return
		}
	}
}
