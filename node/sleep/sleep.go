package sleep

import (
	"context"
	"time"
)

// For waits for d. It returns the error of ctx if ctx is done first.
func For(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// IsClosed reports whether c is closed, without waiting. Nothing may be sent on c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
