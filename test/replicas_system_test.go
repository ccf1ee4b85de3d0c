//go:build system

package test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestKillingSeventeenReplicasAndAMemberLosesNoWrite(t *testing.T) {
	c := cluster.Start(t, 3)
	replicas := startReplicas(t, c, 17)
	var mu sync.Mutex // guards acknowledged
	var acknowledged []string
	var stops []func()
	for _, n := range c.Nodes() {
		i := 0
		stops = append(stops, cluster.Repeat(200*time.Millisecond, func() {
			i++
			key := fmt.Sprintf("%skey%d", n.Name, i)
			if n.Put(key, key).Expect(http.StatusCreated) == nil {
				mu.Lock()
				defer mu.Unlock()
				acknowledged = append(acknowledged, key)
			}
		}))
	}
	c.Await(2*time.Minute, "a write through every node", func() error {
		mu.Lock()
		defer mu.Unlock()
		for _, n := range c.Nodes() {
			if !slices.ContainsFunc(acknowledged, func(key string) bool { return strings.HasPrefix(key, n.Name+"key") }) {
				return fmt.Errorf("%s has acknowledged none", n)
			}
		}
		return nil
	})
	victims := append(replicas, c.Node(0))
	for _, n := range victims {
		n.Freeze() // so that none outlives the others while they are killed
	}
	for _, n := range victims {
		n.Kill()
	}
	for _, stop := range stops {
		stop()
	}
	for _, n := range c.Running() {
		must(t, n.Retry(http.MethodPut, "/after", n.Name).Expect(http.StatusCreated))
		for _, key := range acknowledged {
			must(t, n.Retry(http.MethodGet, "/"+key, "").Expect(http.StatusOK, key))
		}
	}
	c.Node(0).Start()
	c.Await(time.Minute, "the status is OK without the replicas", func() error {
		out, _, code := execSnakes(t, c.Node(1), "status")
		if code != 0 || !strings.Contains(out, "17 replicas (17 down)") || strings.Count(out, "\n") > 25 {
			return errors.New(out)
		}
		return nil
	})
}
