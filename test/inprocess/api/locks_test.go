package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestWaitersDoNotExtendTheLifeOfALock(t *testing.T) {
	t.Parallel()
	c := embedded.Run(t, node.Config{}).LockClient(t)
	for holders := 1; holders <= 2; holders++ {
		key := fmt.Sprint("job", holders)
		cfg := client.LockConfig{Holders: holders, TTL: time.Hour, Waits: func(string) { t.Error("waiting for a free slot") }}
		for range holders {
			l, err := c.Lock(t.Context(), key, cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Unlock(t.Context())
		}
		if _, err := c.SetTTL(t.Context(), key, 10*time.Minute, client.Condition{}, client.Default); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error)
		go func() {
			_, err := c.Lock(ctx, key, client.LockConfig{Holders: holders})
			result <- err
		}()
		nodetest.Await(t, "a waiter", func() bool {
			value, _, _ := c.Get(ctx, key, client.Default)
			return strings.Contains(string(value.Data), "waiting")
		})
		cancel()
		err := <-result
		value, _, _ := c.Get(t.Context(), key, client.Default)
		if left := time.Until(value.Ends); !errors.Is(err, context.Canceled) || left < 0 || left > 10*time.Minute {
			t.Errorf("%d holders: got %v, and the key expires in %v", holders, err, left)
		}
	}
}

func TestErrorsPointToTheIntendedRoute(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.SharedTokens)
	for _, step := range [][2]string{
		{"GET /health", "404 /-/healthy"},
		{"GET /metrics", "404 /-/metrics"},
		{"GET /members", "404 /-/members"},
		{"PUT /health fine", "201"},
		{"GET /health?wait=true", "400 such as 30s"},
		{"PUT /-/value?key=health&wait=5s x", "400 /-/locks/"},
		{"GET /-/keys?values=true", "200 fine"},
		{"GET /-/watch?values=true", "200 fine"},
		{"GET /-/keys?values=false", "400"},
		{"DELETE /-/keys?all=false", "400"},
		{"DELETE /-/keys?all=true", "400"},
		{"GET /health", "200 fine"},
	} {
		n.WantResponse(t, nodetest.AdminToken, step[0], step[1])
	}
}

func TestDeleteDoesNotHandAHeldLockToItsWaiter(t *testing.T) {
	t.Parallel()
	const ttl = 5 * time.Second
	n := embedded.Run(t, node.Config{})
	c := n.LockClient(t)
	for _, prefix := range []string{"plain", "semaphore", "1/plain", "2/semaphore"} {
		t.Run(prefix, func(t *testing.T) {
			t.Parallel()
			key := prefix + "/deploy"
			cfg := client.LockConfig{Holders: 1 + strings.Count(prefix, "semaphore"), TTL: ttl}
			for range cfg.Holders {
				l, err := c.Lock(t.Context(), key, cfg)
				if err != nil {
					t.Fatal(err)
				}
				defer l.Unlock(t.Context())
			}
			granted := make(chan time.Time, 1)
			go func() {
				l, err := c.Lock(t.Context(), key, cfg)
				granted <- time.Now()
				if err == nil {
					_ = l.Unlock(context.Background()) // the node may have stopped
				}
			}()
			nodetest.Await(t, "a waiter", func() bool {
				value, _, _ := c.Get(t.Context(), key, client.Default)
				return strings.Contains(string(value.Data), "waiting")
			})
			deleted := time.Now()
			if database, _, isInDatabase := strings.Cut(prefix, "/"); isInDatabase {
				n.WantResponse(t, "", "POST /-/redis/"+database+` ["FLUSHDB"]`, "200 OK")
			} else {
				n.WantResponse(t, "", "DELETE /-/keys?prefix="+prefix+"/", "200")
			}
			if cfg.Holders == 1 { // the node has seen the holder, but this client has not
				l, err := c.Lock(t.Context(), key, client.LockConfig{NoWait: true, Waits: func(string) {}})
				if !errors.Is(err, client.ErrLockHeld) && time.Since(deleted) < ttl {
					t.Errorf("without a wait: got %v, want ErrLockHeld", err)
				}
				if err == nil {
					_ = l.Unlock(t.Context()) // the waiter must get the lock in any case
				}
			}
			select {
			case at := <-granted:
				if at.Sub(deleted) < ttl {
					t.Errorf("the waiter got the lock %v after the delete, want at least %v", at.Sub(deleted), ttl)
				}
			case <-time.After(time.Minute):
				t.Error("the waiter did not get the lock")
			}
		})
	}
}
