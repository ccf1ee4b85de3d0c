package membership_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
)

// suspect reports a failed request to target on each observer.
func suspect(target *node, observers ...*node) {
	for _, n := range observers {
		n.Failed(target.id, time.Now(), context.DeadlineExceeded)
	}
}

func TestForgetWaitsUntilASuspectMemberHasFailed(t *testing.T) {
	simulateTrio(t, func(t *testing.T, _ *network, a, b, c *node) {
		c.kill()
		suspect(c, a, b)
		must(t, a.Forget(t.Context(), "c", false))
		await(t, "2: a=alive b=alive", a, b)

		b.kill()
		suspect(b, a)
		must(t, a.Forget(t.Context(), "b", true))
		await(t, "1: a=alive", a)
	})
}

func TestForgetWaitsUntilAnUnresponsiveLearnerHasFailed(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		d := net.start(t, named("d"), seedsOf(a), unsynced())
		await(t, "3: a=alive b=alive c=alive d=syncing", a, b, c)
		awaitLive(t, a, d.id, true)
		d.kill()
		suspect(d, a, b, c)
		must(t, a.Forget(t.Context(), "d", false))
		await(t, "3: a=alive b=alive c=alive", a, b, c)
	})
}

func TestConcurrentForgetsOfASuspectMemberSucceed(t *testing.T) {
	simulateTrio(t, func(t *testing.T, _ *network, a, b, c *node) {
		c.kill()
		suspect(c, a, b)
		callers := []*node{a, a, b}
		results := make(chan error, len(callers))
		for _, n := range callers {
			go func() { results <- n.Forget(t.Context(), "c", false) }()
		}
		for range callers {
			must(t, <-results)
		}
		await(t, "2: a=alive b=alive", a, b)
	})
}

func TestForgetKeepsASuspectMemberThatIsRunning(t *testing.T) {
	for name, row := range map[string]struct {
		respondsAfter, timeout, wantWait time.Duration // in simulated time
	}{
		"responds again":    {2 * pace, time.Hour, 2 * pace},
		"only gossips":      {time.Hour, time.Hour, 10 * pace},
		"request times out": {time.Hour, 3 * pace, 3 * pace},
	} {
		t.Run(name, func(t *testing.T) {
			simulateTrio(t, func(t *testing.T, _ *network, a, b, c *node) {
				suspect(c, a, b)
				response := time.AfterFunc(row.respondsAfter, func() { a.Responded(c.id) })
				defer response.Stop()
				ctx, cancel := context.WithTimeout(t.Context(), row.timeout)
				defer cancel()
				start := time.Now()
				if err := a.Forget(ctx, "c", true); !errors.Is(err, membership.ErrMemberAlive) {
					t.Errorf("got %v, want ErrMemberAlive", err)
				}
				if waited := time.Since(start); waited.Truncate(pace) != row.wantWait {
					t.Errorf("waited %v, want %v", waited, row.wantWait)
				}
				a.Responded(c.id)
				await(t, "3: a=alive b=alive c=alive", a)
			})
		})
	}
}

func TestCancelledForgetHasNoEffectOrCompletes(t *testing.T) {
	for _, force := range []bool{false, true} {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			var canSpare atomic.Pointer[func(context.Context) error]
			canSpare.Store(new(func(context.Context) error { return nil }))
			a := net.start(t, named("a"), func(n *node) {
				n.config.CanSpare = func(ctx context.Context) error { return (*canSpare.Load())(ctx) }
				n.config.BeforeLoss = func() error {
					t.Errorf("force=%t: the cancellation counts as a loss of data", force)
					return nil
				}
			})
			b, c := net.start(t, named("b"), seedsOf(a)), net.start(t, named("c"), seedsOf(a))
			await(t, "3: a=alive b=alive c=alive", a, b, c)
			c.stop()
			await(t, "3: a=alive b=alive c=stopped", a, b)

			waiting, cancelWait := context.WithCancel(t.Context())
			canSpare.Store(new(func(ctx context.Context) error {
				cancelWait()
				return ctx.Err()
			}))
			if err := a.Forget(waiting, "c", force); !errors.Is(err, context.Canceled) {
				t.Errorf("force=%t, cancelled during the wait: got %v, want context.Canceled", force, err)
			}
			await(t, "3: a=alive b=alive c=stopped", a, b)

			// The deadline passes while the first message of the proposal is in flight.
			canSpare.Store(new(func(context.Context) error { return nil }))
			proposing, cancelProposal := context.WithTimeout(t.Context(), time.Nanosecond)
			defer cancelProposal()
			if err := a.Forget(proposing, "c", force); err != nil {
				t.Errorf("force=%t, cancelled during the proposal: got %v", force, err)
			}
			await(t, "2: a=alive b=alive", a, b)
		})
	}
}
