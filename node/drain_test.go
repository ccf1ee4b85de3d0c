package node

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// Undraining must not cancel the drain of a leaving node, and a drained node stays drained if its
// leave fails.
func TestDrainAndLeaveDoNotUndoEachOther(t *testing.T) {
	a := run(t, Config{Name: "a"})
	nodetest.AwaitStates(t, "1: alive", a)
	a.isLeaving.Store(true)
	if err := a.Undrain(); err != errkind.ErrLeaving {
		t.Errorf("undrain of a node that leaves: got %v, want %v", err, errkind.ErrLeaving)
	}
	if err := a.Drain(); err != nil {
		t.Fatal(err)
	}
	a.setLeaving(false)
	nodetest.AwaitStates(t, "1: draining", a)
	if err := a.Undrain(); err != nil {
		t.Fatal(err)
	}
	a.setLeaving(true)
	nodetest.AwaitStates(t, "1: draining", a)
	a.setLeaving(false)
	nodetest.AwaitStates(t, "1: alive", a)
}

// runBehindBalancer returns a member of a cluster of two that has recognized a load balancer, and a client.
func runBehindBalancer(t *testing.T, cfg Config, isMaster bool) (*running, *nodetest.RedisClient) {
	t.Helper()
	a, b := runTwo(t, cfg)
	if isMaster {
		await(t, "a Sentinel master", func() bool {
			a, b = b, a
			_, err := a.elector.Master()
			return err == nil && a.elector.IsMaster()
		})
	}
	client := a.DialRedis(t)
	client.Ask("echo hello")
	await(t, "a load balancer", func() bool {
		a.Ask(t, "GET", "/-/ready", "")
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

func wantEndAfter(c *nodetest.RedisClient, earliest time.Time) {
	c.T.Helper()
	if _, err := c.In.ReadByte(); !errors.Is(err, io.EOF) || time.Now().Before(earliest) {
		c.T.Errorf("got %v with %v left to wait, want a disconnect after the wait", err, time.Until(earliest))
	}
}

func TestDrainKeepsClientsUntilBalancersHaveNoticed(t *testing.T) {
	t.Parallel()
	a, client := runBehindBalancer(t, Config{AwaitBalancers: awaitsBalancers}, true)
	noticedAt := time.Now().Add(a.status.Probes.TimeToNotice())
	if a.startDrain(t).move == nil || !a.drain.keepsMasterRole.Load() {
		t.Error("the clients have moved before Drain returned")
	}
	if got := a.Ask(t, "GET", "/-/ready", ""); !strings.HasPrefix(got, "503") {
		t.Errorf("the health check got %s, want 503", got)
	}
	a.startDrain(t)
	wantEndAfter(client, noticedAt)
	if a.drain.keepsMasterRole.Load() {
		t.Error("the node can remain the Sentinel master")
	}
}

func TestDrainClosesIdleConnectionsAfterBalancersHaveNoticed(t *testing.T) {
	t.Parallel()
	for _, stops := range []bool{false, true} {
		a, client := runBehindBalancer(t, Config{AwaitBalancers: awaitsBalancers}, false)
		noticedAt := time.Now().Add(a.status.Probes.TimeToNotice())
		if stops {
			a.End()
		} else {
			a.startDrain(t)
		}
		wantEndAfter(client, noticedAt.Add(maxLastCall))
	}
}

func TestDrainWaitsOnlyIfConfigured(t *testing.T) {
	t.Parallel()
	for _, awaits := range []func() bool{nil, func() bool { return false }} {
		a, client := runBehindBalancer(t, Config{AwaitBalancers: awaits}, false)
		if a.startDrain(t).move != nil {
			t.Error("the node waits for load balancers")
		}
		wantEndAfter(client, time.Time{})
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
		if got := client.Ask("echo hello"); got != "hello" {
			t.Fatalf("got %s, want the connection to stay open", got)
		}
	}
	if a.drain.keepsMasterRole.Load() {
		t.Error("the node would remain the Sentinel master when it becomes unready")
	}
}

func TestStopContinuesTheWaitOfADrain(t *testing.T) {
	t.Parallel()
	a, client := runBehindBalancer(t, Config{AwaitBalancers: awaitsBalancers, DrainTimeout: 6 * time.Second}, false)
	drain := a.startDrain(t)
	a.End()
	await(t, "the stop", func() bool { return a.currentDrain().isFinal })
	if err := a.Undrain(); !errors.Is(err, replication.ErrClosed) {
		t.Errorf("undraining a stopping node: got %v, want %v", err, replication.ErrClosed)
	}
	wantEndAfter(client, drain.noticedAt)
	if extra := a.currentDrain().noticedAt.Sub(drain.noticedAt); extra != 0 {
		t.Errorf("the stop has extended the wait by %v", extra)
	}
}

func TestTransactionFinishesDuringADrain(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	for _, isCreated := range []bool{false, true} {
		inMulti := a.DialDatabase(t)
		watching := a.DialDatabase(t)
		idle := a.DialDatabase(t)
		if !isCreated {
			inMulti.Want("select 0", "OK")
			watching.Want("select 0", "OK")
		}
		inMulti.Want("multi", "OK")
		watching.Want("watch b", "OK")
		a.startDrain(t)
		idle.WantNext("closed")
		watching.Want("multi", "OK")
		watching.Want("incr b", "QUEUED")
		inMulti.Want("incr a", "QUEUED")
		watching.Send("exec")
		inMulti.Want("exec", "[1]")
		watching.WantNext("[1]")
		inMulti.WantNext("closed")
		watching.WantNext("closed")
	}
}
