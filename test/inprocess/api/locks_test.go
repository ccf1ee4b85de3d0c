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
