package node

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// runBehindBalancer returns a member of a cluster of two that has recognized a load balancer, and a client.
func runBehindBalancer(t *testing.T, cfg Config, isMaster bool) (*running, *redisClient) {
	t.Helper()
	a, b := runTwo(t, cfg)
	if isMaster {
		await(t, "a Sentinel master", func() bool {
			a, b = b, a
			_, err := a.elector.Master()
			return err == nil && a.elector.IsMaster()
		})
	}
	client := a.dialRedis(t)
	client.ask("echo hello")
	await(t, "a load balancer", func() bool {
		a.ask(t, "GET", "/-/ready", "")
		return a.status.Probes.TimeToNotice() > 2900*time.Millisecond
	})
	return a, client
}

func awaitsBalancers() bool { return true }

// startDrain drains the node, and returns the resulting state.
func (r *running) startDrain(t *testing.T) drainState {
	t.Helper()
	if err := r.Drain(); err != nil {
		t.Fatal(err)
	}
	return r.currentDrain()
}

func (r *running) currentDrain() drainState {
	r.drain.mu.Lock()
	defer r.drain.mu.Unlock()
	return r.drain.drainState
}

func (c *redisClient) wantEndAfter(earliest time.Time) {
	c.t.Helper()
	if _, err := c.in.ReadByte(); !errors.Is(err, io.EOF) || time.Now().Before(earliest) {
		c.t.Errorf("got %v with %v left to wait, want a disconnect after the wait", err, time.Until(earliest))
	}
}

func TestDrainKeepsClientsUntilBalancersHaveNoticed(t *testing.T) {
	t.Parallel()
	a, client := runBehindBalancer(t, Config{AwaitBalancers: awaitsBalancers}, true)
	noticedAt := time.Now().Add(a.status.Probes.TimeToNotice())
	if a.startDrain(t).move == nil || !a.drain.keepsMasterRole.Load() {
		t.Error("the clients have moved before Drain returned")
	}
	if got := a.ask(t, "GET", "/-/ready", ""); !strings.HasPrefix(got, "503") {
		t.Errorf("the health check got %s, want 503", got)
	}
	a.startDrain(t)
	client.wantEndAfter(noticedAt)
	if a.drain.keepsMasterRole.Load() {
		t.Error("the node can remain the Sentinel master")
	}
}

func TestIdleConnectionsBehindABalancerGetALastCall(t *testing.T) {
	t.Parallel()
	for _, stops := range []bool{false, true} {
		a, client := runBehindBalancer(t, Config{AwaitBalancers: awaitsBalancers}, false)
		noticedAt := time.Now().Add(a.status.Probes.TimeToNotice())
		if stops {
			a.end()
		} else {
			a.startDrain(t)
		}
		client.wantEndAfter(noticedAt.Add(maxLastCall))
	}
}

func TestDrainWaitsOnlyIfConfigured(t *testing.T) {
	t.Parallel()
	for _, awaits := range []func() bool{nil, func() bool { return false }} {
		a, client := runBehindBalancer(t, Config{AwaitBalancers: awaits}, false)
		if a.startDrain(t).move != nil {
			t.Error("the node waits for load balancers")
		}
		client.wantEndAfter(time.Time{})
	}
}

func TestUndrainCancelsThePendingDisconnect(t *testing.T) {
	t.Parallel()
	a, client := runBehindBalancer(t, Config{AwaitBalancers: awaitsBalancers}, true)
	drain := a.startDrain(t)
	if err := a.Undrain(); err != nil {
		t.Fatal(err)
	}
	for ; time.Since(drain.noticedAt) < 500*time.Millisecond; time.Sleep(50 * time.Millisecond) {
		if got := client.ask("echo hello"); got != "hello" {
			t.Fatalf("got %s, want the connection to stay open", got)
		}
	}
	if a.drain.keepsMasterRole.Load() {
		t.Error("the node would remain the Sentinel master when it becomes unready")
	}
}

func TestAStopContinuesTheWaitOfADrain(t *testing.T) {
	t.Parallel()
	a, client := runBehindBalancer(t, Config{AwaitBalancers: awaitsBalancers, DrainTimeout: 6 * time.Second}, false)
	drain := a.startDrain(t)
	a.end()
	await(t, "the stop", func() bool { return a.currentDrain().isFinal })
	if err := a.Undrain(); !errors.Is(err, replication.ErrClosed) {
		t.Errorf("undraining a stopping node: got %v, want %v", err, replication.ErrClosed)
	}
	client.wantEndAfter(drain.noticedAt)
	if extra := a.currentDrain().noticedAt.Sub(drain.noticedAt); extra != 0 {
		t.Errorf("the stop has extended the wait by %v", extra)
	}
}

func TestATransactionFinishesDuringADrain(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	for _, isCreated := range []bool{false, true} {
		inMulti := a.dialDatabase(t)
		watching := a.dialDatabase(t)
		idle := a.dialDatabase(t)
		if !isCreated {
			inMulti.want("select 0", "OK")
			watching.want("select 0", "OK")
		}
		inMulti.want("multi", "OK")
		watching.want("watch b", "OK")
		a.startDrain(t)
		idle.wantNext("closed")
		watching.want("multi", "OK")
		watching.want("incr b", "QUEUED")
		inMulti.want("incr a", "QUEUED")
		watching.send("exec")
		inMulti.want("exec", "[1]")
		watching.wantNext("[1]")
		inMulti.wantNext("closed")
		watching.wantNext("closed")
	}
}
