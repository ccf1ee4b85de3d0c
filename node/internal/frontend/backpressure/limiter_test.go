package backpressure

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

func TestLimiterAdmitsRequestsInTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewLimiter(2)
		var order []int
		var mu sync.Mutex
		var all sync.WaitGroup
		for i := range 6 {
			all.Go(func() {
				time.Sleep(time.Duration(i) * time.Millisecond)
				if err := g.Acquire(t.Context(), 1); err != nil {
					t.Errorf("request %d: %v", i, err)
				}
				mu.Lock()
				order = append(order, i)
				mu.Unlock()
				time.Sleep(100 * time.Millisecond)
				g.Release(1)
			})
		}
		all.Wait()
		for i, got := range order {
			if got != i {
				t.Fatalf("admitted %v, want them in their order", order)
			}
		}
	})
}

func TestLimiterRefusesRequestsAfterMaxWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewLimiter(10)
		if err := g.Acquire(t.Context(), 1<<40); err != nil { // all of it
			t.Fatal(err)
		}
		began := time.Now()
		if err := g.Acquire(t.Context(), 1); !errors.Is(err, errkind.ErrOverloaded) || time.Since(began) != MaxWait {
			t.Errorf("full: got %v after %v, want overloaded after %v", err, time.Since(began), MaxWait)
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		if err := g.Acquire(ctx, 1); !errors.Is(err, context.Canceled) {
			t.Errorf("a client that leaves: got %v, want canceled", err)
		}
		g.Release(1 << 40)
		for range 10 {
			if err := g.Acquire(t.Context(), 1); err != nil {
				t.Fatalf("empty again: %v", err)
			}
		}
	})
}

// useDisk simulates a request on a shared disk that needs pace per request. It reports whether the
// request was admitted, and whether it finished late.
func (l *Limiter) useDisk(t *testing.T, pace time.Duration) (admitted, late bool) {
	if l.Acquire(t.Context(), 1) != nil {
		return false, false
	}
	defer l.Release(1)
	began := time.Now()
	l.mu.Lock()
	beside := l.used
	l.mu.Unlock()
	time.Sleep(time.Duration(beside) * pace)
	l.Observe(1, began)
	return true, time.Since(began) > 2*targetLatency
}

func TestLimiterFollowsTheSpeedOfTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewRequestLimiter(100, 100)
		var clients sync.WaitGroup
		var late, done atomic.Int64
		began := time.Now()
		for range 200 {
			clients.Go(func() {
				for time.Since(began) < 80*time.Second {
					admitted, isLate := g.useDisk(t, time.Second/10)
					if admitted && time.Since(began) > 20*time.Second {
						done.Add(1)
						if isLate {
							late.Add(1)
						}
					}
				}
			})
		}
		clients.Wait()
		if done := done.Load(); done < 500 || late.Load() > done/100 {
			t.Errorf("%d were done in a minute, %d of them late; want at least 500 of 600, and next to none late", done, late.Load())
		}
		if limit := g.limit.Load(); limit > 20 {
			t.Errorf("the limit is %d, of which 10 take a second", limit)
		}

		// The disk has become fast.
		for range 400 {
			clients.Go(func() {
				for range 20 {
					g.useDisk(t, time.Millisecond/10)
				}
			})
		}
		clients.Wait()
		if limit := g.limit.Load(); limit != g.maxLimit {
			t.Errorf("when all is quick the limit is %d, want %d again", limit, g.maxLimit)
		}
	})
}

func TestLimiterWithSlowStartBeginsLow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, row := range []struct {
			pace        time.Duration
			done, limit int64 // at least
		}{{time.Second / 10, 10, 0}, {time.Millisecond, 200, 50}} {
			g := NewRequestLimiter(100, 100).WithSlowStart()
			var clients sync.WaitGroup
			var done atomic.Int64
			for range 200 {
				clients.Go(func() {
					admitted, late := g.useDisk(t, row.pace)
					if late {
						t.Errorf("a disk that needs %v for each: one was late", row.pace)
					}
					if admitted {
						done.Add(1)
					}
				})
			}
			clients.Wait()
			if done.Load() < row.done || g.limit.Load() < row.limit {
				t.Errorf("a disk that needs %v for each: %d were done, and the limit is %d; want %d and %d at least",
					row.pace, done.Load(), g.limit.Load(), row.done, row.limit)
			}
		}
	})
}

func TestBodiesAreTakenInNoFasterThanTheyAreWritten(t *testing.T) {
	bodies, writes := NewLimiter(100), NewRequestLimiter(10, 100)
	bodies.Downstream = writes
	writes.limit.Store(20)
	if !bodies.For(nil).TryAcquire(30) || bodies.For(nil).TryAcquire(11) || !bodies.For(nil).TryAcquire(10) {
		t.Error("with a downstream limit of 20, the limit is not 40")
	}
	bodies.Release(40)
	writes.limit.Store(1)
	if !bodies.For(nil).TryAcquire(5) || !bodies.For(nil).TryAcquire(7) || bodies.For(nil).TryAcquire(1) {
		t.Error("with a very low downstream limit, the limit is not an eighth of the size")
	}
	bodies.Release(12)
	if !bodies.For(nil).TryAcquire(90) {
		t.Error("a lone body was refused")
	}
}

func TestRequestsThatAreHeldUpAreNoSignOfOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewRequestLimiter(80, 80).WithSlowStart()
		var isHeldUp atomic.Bool
		l.IsHeldUp = isHeldUp.Load
		share := l.For(nil)
		began := time.Now()
		if !share.TryAcquire(10) || share.TryAcquire(1) {
			t.Fatal("the initial limit is not 10")
		}
		time.AfterFunc(MaxWait/2, func() { isHeldUp.Store(true) })
		if err := share.Acquire(t.Context(), 70); err != nil {
			t.Fatalf("a request within the size got %v", err)
		}
		if share.Acquire(t.Context(), 1) == nil {
			t.Fatal("a request beyond the size was admitted")
		}
		l.Observe(10, began)
		l.Release(80)

		isHeldUp.Store(false)
		if !share.TryAcquire(1) || !share.TryAcquire(9) || share.TryAcquire(1) {
			t.Error("the limit is no longer 10")
		}
	})
}
