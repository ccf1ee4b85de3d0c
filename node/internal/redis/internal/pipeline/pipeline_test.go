package pipeline

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/redis/internal/admission"
)

func TestAStageThatWaitsLeavesItsCapacityToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity = 8
		limiter := backpressure.NewRequestLimiter(capacity, 1<<20)
		config := &Config{Reads: admission.Limit{Share: limiter.For(nil), OnOverload: func() {}}}
		// useAll takes the whole capacity for a new connection, and calls during meanwhile.
		useAll := func(during func(context.Context)) error {
			p := New(nil, 0)
			p.Configure(config)
			return p.Admit(false, capacity, func(int) int64 { return 0 }, func(ctx context.Context) time.Time {
				during(ctx)
				return time.Time{}
			})
		}
		for range 2 { // the second time shows that the capacity was not released twice
			err := useAll(func(waiting context.Context) {
				if useAll(func(context.Context) {}) == nil {
					t.Error("another stage was admitted beyond the limit")
				}
				backpressure.EndAdmission(waiting)
				if err := useAll(func(context.Context) {}); err != nil {
					t.Errorf("another stage was rejected during the wait: %v", err)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}
