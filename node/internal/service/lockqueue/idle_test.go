package lockqueue

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/service/lockstate"
)

func TestPollingReplacesADeadHolderAfterItsTTL(t *testing.T) {
	for _, interval := range []time.Duration{time.Second, 7 * time.Second, 59 * time.Second} {
		simulate(t, func(b *testbed) {
			began := b.want(0, "dead", 0, nil).Start
			for time.Since(began) < ttl {
				b.want(1, "me", 0, errkind.ErrLockHeld)
				time.Sleep(interval)
			}
			b.want(1, "me", 0, nil)
		})
	}
}

func TestPollingNeverReplacesALiveHolder(t *testing.T) {
	for _, proveAlive := range []func(*testbed){
		func(b *testbed) { b.renew("holder") },
		func(b *testbed) { b.release("holder"); b.want(0, "holder", 0, nil) },
	} {
		simulate(t, func(b *testbed) {
			b.want(0, "holder", 0, nil)
			for range 5 {
				b.want(1, "me", 0, errkind.ErrLockHeld)
				time.Sleep(ttl - time.Second)
				proveAlive(b)
				time.Sleep(2 * time.Second)
			}
		})
	}
}

func TestIdleQueuesAreLimitedAndKeepThePolledLock(t *testing.T) {
	simulate(t, func(b *testbed) {
		b.want(0, "dead", 0, nil)
		n := b.nodes[1]
		b.want(1, "me", 0, errkind.ErrLockHeld)
		time.Sleep(ttl / 2)
		for i := range 2 * maxIdle {
			r := Request{Key: fmt.Sprint(i), Claim: lockstate.Claim{Deadline: time.Now()}, Store: b}
			if i%1000 == 0 {
				r.Key = "k"
			}
			if _, err := n.Acquire(b.Context(), r); !errors.Is(err, errkind.ErrLockHeld) {
				b.Fatal(err)
			}
		}
		if got := countQueues(n); got != maxIdle {
			b.Errorf("got %d queues, want %d", got, maxIdle)
		}
		time.Sleep(ttl / 2)
		b.want(1, "me", 0, nil)
	})
}

func TestIdleQueueKeepsNoLongText(t *testing.T) {
	simulate(t, func(b *testbed) {
		long := strings.Repeat("x", 1000)
		n := b.nodes[0]
		b.value = fmt.Appendf(nil, `{"token":7,"holder":{"id":"other","ttl":"1h","purpose":%q}}`, long)
		b.want(0, "me", 0, errkind.ErrLockHeld)
		if n.byKey["k"].seen.Holder().Purpose != "" {
			b.Error("the purpose is kept")
		}
		b.value = fmt.Appendf(nil, `{"token":8,"holder":{"id":%q,"ttl":"1h"}}`, long)
		b.want(0, "me", 0, errkind.ErrLockHeld)
		if countQueues(n) > 0 {
			b.Error("the ID is kept")
		}
	})
}

func TestCloseStopsTheTimersOfIdleQueues(t *testing.T) {
	simulate(t, func(b *testbed) {
		n := b.nodes[1]
		b.want(0, "holder", 0, nil)
		b.want(1, "me", 0, errkind.ErrLockHeld)
		linger := n.byKey["k"].linger
		n.Close()
		if linger.Stop() {
			b.Error("the timer is still running")
		}
		b.want(1, "me", 0, errkind.ErrLockHeld)
		if countQueues(n) > 0 {
			b.Error("a request after Close has left a queue")
		}
	})
}

func countQueues(qs *Queues) int {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	return len(qs.byKey)
}
