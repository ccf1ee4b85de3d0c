package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
)

// defaultIdleTimeout is how long a transfer may stall if --timeout is not given. It is generous,
// because a node catches up before it starts a backup, and waits for slow members between batches.
const defaultIdleTimeout = 30 * time.Second

// idleTimeout returns how long a transfer may stall. Zero means no limit.
func (r *remoteCommands) idleTimeout(cmd *cobra.Command) time.Duration {
	if !cmd.Flags().Changed("timeout") {
		return defaultIdleTimeout
	}
	return r.timeout
}

// idleTimer cancels a context when a transfer has stalled for too long.
type idleTimer struct {
	ctx   context.Context
	stop  func() // must be called to release the timer
	limit time.Duration
	timer *time.Timer // nil: no limit
}

// newIdleTimer returns a running timer, whose context is derived from ctx. A limit of 0 means none.
func newIdleTimer(ctx context.Context, limit time.Duration) *idleTimer {
	ctx, cancel := context.WithCancelCause(ctx)
	t := &idleTimer{ctx: ctx, limit: limit, stop: func() { cancel(nil) }}
	if limit > 0 {
		t.timer = time.AfterFunc(limit, func() { cancel(idleError(limit)) })
		t.stop = func() {
			t.timer.Stop()
			cancel(nil)
		}
	}
	return t
}

// restart resets the timer after the transfer has made progress.
func (t *idleTimer) restart() {
	if t != nil && t.timer != nil {
		t.timer.Reset(t.limit)
	}
}

// pause stops the timer until the next restart.
func (t *idleTimer) pause() {
	if t != nil && t.timer != nil {
		t.timer.Stop()
	}
}

// explain returns err, annotated with the timeout if the timer has fired.
func (t *idleTimer) explain(err error) error {
	if cause, ok := errors.AsType[idleError](context.Cause(t.ctx)); ok {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return err
}

// idleError is the cause of a context that an idleTimer has cancelled.
type idleError time.Duration

// Error implements error.
func (e idleError) Error() string {
	return fmt.Sprintf("the transfer stalled for %v; increase --timeout to wait longer", time.Duration(e))
}

// transferReader shows the progress of a transfer and restarts its idle timer at each read.
type transferReader struct {
	io.Reader
	timer    *idleTimer // may be nil
	progress *progress
	size     int64 // 0: unknown
	// upload means that the data comes from a local source. The timer is then paused during reads,
	// because a slow source does not indicate a stalled server.
	upload bool

	start time.Time
	bytes int64
}

// Read implements io.Reader.
func (t *transferReader) Read(p []byte) (int, error) {
	if t.start.IsZero() {
		t.start = time.Now()
	}
	if t.upload {
		t.timer.pause()
	}
	n, err := t.Reader.Read(p)
	if n > 0 || t.upload {
		t.timer.restart()
	}
	t.bytes += int64(n)
	perSecond := float64(t.bytes) / max(time.Since(t.start).Seconds(), 0.001)
	if t.size > 0 {
		t.progress.showShare(float64(t.bytes)/float64(t.size), perSecond)
	} else {
		t.progress.showBytes(t.bytes, perSecond)
	}
	return n, err
}
