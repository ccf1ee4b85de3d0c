package client_test

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// requestTime is the latency of the server in withSlowKey.
const requestTime = 10 * time.Millisecond

// withSlowKey runs f in fake time, with a server that takes requestTime per request and counts the writes.
func withSlowKey(t *testing.T, f func(t *testing.T, k *oneKey, c *client.Client, writes *atomic.Int64)) {
	synctest.Test(t, func(t *testing.T) {
		k := &oneKey{changed: make(chan struct{})}
		var writes atomic.Int64
		m := &machine{handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				writes.Add(1)
			}
			time.Sleep(requestTime) // the latency of the server
			w.Header().Set("Snakes-Node", "a")
			k.ServeHTTP(w, r)
		})}
		m.start()
		defer time.Sleep(time.Second) // for abandoned requests
		defer m.stop()
		c := machines{"a:80": m}.client(t, "http://a")
		defer c.Close()
		f(t, k, c, &writes)
	})
}

// Without pauses, each waiter writes twice per turn, which is 60 writes on average.
func TestLockWaitersBackOffUnderContention(t *testing.T) {
	withSlowKey(t, func(t *testing.T, k *oneKey, c *client.Client, writes *atomic.Int64) {
		const waiters = 60
		var running sync.WaitGroup
		for range waiters {
			running.Go(func() {
				l := lock(t, c, time.Hour)
				time.Sleep(5 * requestTime) // holds the lock
				unlock(t, l)
			})
		}
		running.Wait()
		if perTurn := writes.Load() / waiters; perTurn > 20 {
			t.Errorf("got %d writes per turn, want at most 20", perTurn)
		}
	})
}

func TestLoneWaiterDoesNotPause(t *testing.T) {
	withSlowKey(t, func(t *testing.T, k *oneKey, c *client.Client, _ *atomic.Int64) {
		k.change(held)
		time.AfterFunc(requestTime*3/2, k.again) // a renewal collides with the announcement
		time.AfterFunc(time.Second, func() { k.change(`{"token":7,"awaited":true}`) })
		began := time.Now()
		l := lock(t, c, time.Hour)
		if took := time.Since(began) - time.Second; took != 2*requestTime {
			t.Errorf("got the free lock after %v, want one read and one write", took)
		}
		unlock(t, l)
	})
}

// Clients of older releases never pause. Here they first win every race, and are then barely slower.
func TestLockWaiterWinsAgainstClientsWithoutBackoff(t *testing.T) {
	withSlowKey(t, func(t *testing.T, k *oneKey, c *client.Client, _ *atomic.Int64) {
		const free = `{"token":7,"awaited":true}`
		ctx, cancel := context.WithCancel(t.Context())
		var others sync.WaitGroup
		defer others.Wait()
		k.change(held)
		others.Go(func() {
			defer cancel()
			for turn := range 60 {
				time.Sleep(time.Minute) // until the waiter is idle
				k.change(free)
				if turn < 10 {
					time.Sleep(requestTime * 3 / 2) // the rival is faster than a read and a swap
				} else {
					time.Sleep(2*requestTime + time.Nanosecond) // the rival is just slower than that
				}
				k.mu.Lock()
				isFree := k.value == free
				k.mu.Unlock()
				if !isFree {
					return
				}
				k.change(fmt.Sprintf(`{"token":7,"awaited":true,"holder":{"id":"old%d","ttl":"1h"}}`, turn))
			}
		})
		l, err := c.Lock(ctx, "k", client.LockConfig{})
		if err != nil {
			t.Fatalf("lost 50 races: %v", err)
		}
		unlock(t, l)
	})
}

func TestLocksThatAreAcquiredTogetherAreRenewedApart(t *testing.T) {
	withSlowKey(t, func(t *testing.T, _ *oneKey, c *client.Client, writes *atomic.Int64) {
		firstRenewals := make(map[int]bool) // by second
		for range 30 {
			l := lock(t, c, 30*time.Second)
			second := 0
			for writes.Store(0); writes.Load() == 0; second++ {
				time.Sleep(time.Second) // polls for the first renewal
			}
			firstRenewals[second] = true
			time.Sleep(25 * time.Second) // for two more renewals
			if second > 11 || writes.Load() != 3 {
				t.Errorf("got the first of %d renewals after %d s, want one every 10 s", writes.Load(), second)
			}
			unlock(t, l)
		}
		if len(firstRenewals) < 4 {
			t.Errorf("first renewals came only in the seconds %v", firstRenewals)
		}
	})
}
