package cli

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// WithTimeout returns a context for one request. A limit of 0 means none.
func WithTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if limit == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeoutCause(ctx, limit, TimeoutError(limit))
}

// TimeoutError is the cause of a context that expired after --timeout.
type TimeoutError time.Duration

// Error implements error.
func (e TimeoutError) Error() string {
	return fmt.Sprintf("no response within --timeout %v", time.Duration(e))
}

// Is makes errors.Is(err, context.DeadlineExceeded) true, as it is without a cause.
func (TimeoutError) Is(target error) bool { return target == context.DeadlineExceeded }

// IdleTimer cancels a context when a transfer has stalled for too long.
type IdleTimer struct {
	Context  context.Context
	Stop     func() // must be called to release the timer
	limit    time.Duration
	timer    *time.Timer // nil: no limit
	isPaused atomic.Bool
}

// NewIdleTimer returns a running timer, whose context is derived from ctx. A limit of 0 means none.
func NewIdleTimer(ctx context.Context, limit time.Duration) *IdleTimer {
	ctx, cancel := context.WithCancelCause(ctx)
	t := &IdleTimer{Context: ctx, limit: limit, Stop: func() { cancel(nil) }}
	if limit > 0 {
		t.timer = time.AfterFunc(limit, func() {
			if !t.isPaused.Load() {
				cancel(idleError(limit))
			}
		})
		t.Stop = func() {
			t.timer.Stop()
			cancel(nil)
		}
	}
	return t
}

// Extend resets the timer after the transfer has made progress. A paused timer stays paused.
func (t *IdleTimer) Extend() {
	if t.timer != nil {
		t.timer.Reset(t.limit)
	}
}

// Restart is like Extend, but also ends a pause.
func (t *IdleTimer) Restart() {
	if t != nil {
		t.Extend()
		t.isPaused.Store(false)
	}
}

// Pause stops the timer until the next Restart.
func (t *IdleTimer) Pause() {
	if t != nil {
		t.isPaused.Store(true)
	}
}

// Explain returns err, annotated with the timeout if the timer has fired.
func (t *IdleTimer) Explain(err error) error {
	if cause, ok := errors.AsType[idleError](context.Cause(t.Context)); ok {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return err
}

// idleError is the cause of a context that an IdleTimer has cancelled.
type idleError time.Duration

// Error implements error.
func (e idleError) Error() string {
	return fmt.Sprintf("the transfer stalled for %v; increase --timeout to wait longer", time.Duration(e))
}
