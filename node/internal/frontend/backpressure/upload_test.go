package backpressure

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// receive doubles u up to size, with a pause before each step.
func (u *Upload) receive(ctx context.Context, size int64, pause time.Duration, afterStep func()) error {
	for u.Held < size {
		time.Sleep(pause)
		if err := u.Grow(ctx, max(u.Held, 1)); err != nil {
			return err
		}
		afterStep()
	}
	return nil
}

// The uploads grow in step, so they would all be incomplete when the limiter is full.
func TestLargeUploadsFinishWithinTheLimit(t *testing.T) {
	const limit = 1024
	for _, size := range []int64{limit / 4, limit / 2, limit, 2 * limit} {
		synctest.Test(t, func(t *testing.T) {
			l := NewLimiter(limit)
			most := max(limit, limit/2+size+l.allowance())
			checkLimit := func() {
				if used := l.Used(); used > most {
					t.Errorf("uploads of %d hold %d, want at most %d", size, used, most)
				}
			}
			var all sync.WaitGroup
			for range 32 {
				all.Go(func() {
					u := &Upload{Share: l.For(nil)}
					if err := u.receive(t.Context(), size, time.Millisecond, checkLimit); err != nil {
						t.Errorf("an upload of %d failed at %d: %v", size, u.Held, err)
					}
					u.Finish()
					time.Sleep(10 * time.Millisecond) // the write
					l.Release(u.Held)
				})
			}
			all.Wait()
			if l.Used() != 0 || l.uploads != (uploads{}) {
				t.Errorf("afterwards the limiter holds %d and %+v", l.Used(), l.uploads)
			}
		})
	}
}

func TestOneOfManySlowUploadsFinishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLimiter(1024)
		finished := make(chan struct{}, 200)
		var all sync.WaitGroup
		for range cap(finished) {
			time.Sleep(MaxWait / 10) // new uploads keep taking the memory of the rejected ones
			all.Go(func() {
				u := &Upload{Share: l.For(nil)}
				if u.receive(t.Context(), 1024, MaxWait/2, func() {}) == nil {
					finished <- struct{}{}
				}
				u.Finish()
				l.Release(u.Held)
			})
		}
		if len(finished) == 0 {
			t.Error("no upload has finished while others kept arriving")
		}
		all.Wait()
	})
}

func TestAStalledUploadDelaysNoOtherThatFits(t *testing.T) {
	for _, stalledAt := range []int64{1, 256, 1024} {
		synctest.Test(t, func(t *testing.T) {
			l := NewLimiter(1536)
			began := time.Now()
			for _, size := range []int64{stalledAt, 256, 128, 64} {
				u := &Upload{Share: l.For(nil)}
				if err := u.receive(t.Context(), size, 0, func() {}); err != nil || time.Since(began) > 0 {
					t.Errorf("%d beside %d: got %v after %v", size, stalledAt, err, time.Since(began))
				}
			}
		})
	}
}
