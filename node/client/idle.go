package client

import (
	"context"
	"errors"
	"time"
)

var errIdle = errors.New("timed out waiting for data")

// idleTimer cancels a context with errIdle unless data keeps arriving. A nil timer never fires.
type idleTimer struct {
	*time.Timer
	timeout time.Duration
	cancel  context.CancelCauseFunc
}

// withIdleTimeout returns a context that is canceled after timeout without data. Zero means no
// limit.
func withIdleTimeout(ctx context.Context, timeout time.Duration) (context.Context, *idleTimer) {
	if timeout == 0 {
		return ctx, nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &idleTimer{time.AfterFunc(timeout, func() { cancel(errIdle) }), timeout, cancel}
}

func (t *idleTimer) stop() {
	if t != nil {
		t.Stop()
		t.cancel(nil)
	}
}

func (t *idleTimer) restart() {
	if t != nil {
		t.Reset(t.timeout)
	}
}

// orIdleError returns errIdle if that is why ctx was canceled, and err otherwise.
func orIdleError(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, errIdle) {
		return cause
	}
	return err
}
