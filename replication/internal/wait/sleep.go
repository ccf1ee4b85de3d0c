package wait

import (
	"context"
	"time"
)

// maxPause is the longest pause between two checks of [Until]. It adds little latency and little
// load.
const maxPause = 50 * time.Millisecond

// Sleep pauses for d. If ctx is done first, it returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	return Signal(nil).Await(ctx, d) // a nil Signal never fires
}

// Until polls check until it returns true or an error, and returns that error. If ctx is done
// first, it returns the error of ctx. The pause between two calls doubles from 1 ms to 50 ms.
func Until(ctx context.Context, check func() (done bool, err error)) error {
	for pause := time.Millisecond; ; pause = min(2*pause, maxPause) {
		if done, err := check(); done || err != nil {
			return err
		}
		if err := Sleep(ctx, pause); err != nil {
			return err
		}
	}
}
