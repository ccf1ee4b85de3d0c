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
