package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// joinAndWrite starts two nodes that join a new cluster concurrently. Each writes as soon as it is ready.
func joinAndWrite(t *testing.T) {
	first := embedded.StartReady(t, node.Config{})
	var joining sync.WaitGroup
	for i := range 2 {
		s := embedded.StartServer(t, node.Config{Join: []string{first.Address()}})
		joining.Go(func() {
			ctx := nodetest.Within(t, 30*time.Second)
			err := s.WaitReady(ctx)
			if err == nil {
				value := client.Value{TTL: time.Hour}
				_, err = s.Client().PutIf(ctx, fmt.Sprint("key", i), value, client.Condition{Absent: true}, client.Default)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	joining.Wait()
}

func TestFirstWriteAfterWaitReadySucceeds(t *testing.T) {
	t.Parallel()
	joinAndWrite(t)
}

func TestWaitReadyStatesWhyTheNodeIsNotReady(t *testing.T) {
	t.Parallel()
	s := embedded.StartServer(t, node.Config{Join: []string{cluster.FreeAddress(t)}, JoinOnly: true})
	nodetest.Await(t, "reason that names the field", func() bool {
		err := s.WaitReady(nodetest.Within(t, 100*time.Millisecond))
		if !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), " --") {
			t.Fatalf("got %v, want a timeout that names no flag", err)
		}
		return strings.Contains(err.Error(), "Config.JoinOnly")
	})
}

func TestClosedServerReturnsErrStopped(t *testing.T) {
	t.Parallel()
	s := embedded.StartReady(t, node.Config{})
	address := s.Address()
	if sleep.IsClosed(s.Done()) {
		t.Error("Done is closed while the node runs")
	}
	for range s.WatchMembers(t.Context()) { // must end with the node
		cluster.Must(t, s.Close())
	}
	cluster.Must(t, s.Close())
	if !sleep.IsClosed(s.Done()) || s.Address() != address {
		t.Errorf("got address %q, want %q and a closed Done", s.Address(), address)
	}
	nodetest.WantError(t, s.WaitReady(t.Context()), node.ErrStopped, "")
	nodetest.WantError(t, s.Leave(t.Context()), node.ErrStopped, "")
	err := embedded.PutText(t.Context(), s, "key", "")
	nodetest.WantError(t, err, node.ErrStopped, "")
	if errors.Is(err, client.ErrMaybeExecuted) {
		t.Errorf("got %v for a write that was never sent", err)
	}
}

func TestWaitingCallsReturnErrStoppedAfterClose(t *testing.T) {
	t.Parallel()
	s := embedded.StartReady(t, node.Config{})
	c := s.Client()
	ctx := nodetest.Within(t, 30*time.Second)
	var waiting, running sync.WaitGroup
	start := func(name string, call func(isWaiting func()) error) {
		waiting.Add(1)
		running.Go(func() {
			isWaiting := sync.OnceFunc(waiting.Done)
			defer isWaiting()
			if err := call(isWaiting); !errors.Is(err, node.ErrStopped) || ctx.Err() != nil {
				t.Errorf("%s: got %v, want ErrStopped before the timeout", name, err)
			}
		})
	}
	start("watch", func(isWaiting func()) error { return lastError(c.Watch(ctx, client.Watch{Patience: -1}), isWaiting) })
	start("events", func(isWaiting func()) error { return lastError(c.Events(ctx, true), isWaiting) })
	start("subscribe", func(isWaiting func()) error {
		return lastError(c.Subscribe(ctx, client.Subscription{Channel: "news", Patience: -1}), isWaiting)
	})
	for name, holders := range map[string]int{"lock": 1, "semaphore": 2} {
		cfg := client.LockConfig{Holders: holders, TTL: time.Hour}
		for range holders {
			lock, err := c.Lock(ctx, name, cfg)
			cluster.Must(t, err)
			start("unlock", func(isWaiting func()) error {
				isWaiting()
				<-s.Done()
				return lock.Unlock(ctx)
			})
		}
		start(name, func(isWaiting func()) error {
			cfg.Waits = func(string) { isWaiting() }
			_, err := c.Lock(ctx, name, cfg)
			return err
		})
	}
	waiting.Wait()
	cluster.Must(t, s.Close())
	running.Wait()
}

// lastError returns the error that ends a stream. It calls onItem for each item.
func lastError[T any](stream iter.Seq2[T, error], onItem func()) (err error) {
	for _, err = range stream {
		onItem()
	}
	return err
}

func TestSecondRunReturnsAnError(t *testing.T) {
	t.Parallel()
	n := embedded.Run(t, node.Config{})
	nodetest.AwaitStates(t, "1: alive", n)
	nodetest.Await(t, "response", func() bool { return strings.HasPrefix(n.Ask(t, "PUT", "/key", ""), "20") })
	nodetest.WantError(t, n.Run(t.Context()), nil, "only once")
	if got := n.Ask(t, "GET", "/key", ""); got != "200" {
		t.Errorf("after the second Run: got %s", got)
	}
	n.Stop(t)()
	nodetest.WantError(t, n.Run(t.Context()), nil, "only once")
}

func TestServerClientErrorsNameConfigFields(t *testing.T) {
	t.Parallel()
	s := embedded.StartReady(t, node.Config{MaxValue: 1000, PlainKeys: true})
	c := s.Client()
	_, err := c.Lock(t.Context(), "my-service-leader", client.LockConfig{})
	nodetest.WantError(t, err, client.ErrBadRequest, "the node runs with Config.PlainKeys")
	_, err = c.Batch(t.Context(), []client.Operation{{Method: http.MethodPut, Key: "a-b"}, {Key: "a"}})
	nodetest.WantError(t, err, client.ErrBadRequest, "the node runs with Config.PlainKeys")
	nodetest.WantError(t, embedded.PutText(t.Context(), s, "large", strings.Repeat("v", 5<<20)), client.ErrTooLarge, "")
	if got := nodetest.Ask(t, s.Address(), "PUT", "/a-b", ""); !strings.Contains(got, "--keys plain") {
		t.Errorf("over the network: got %s, want the flag", got)
	}
}

func TestWatchMembersYieldsEachChange(t *testing.T) {
	t.Parallel()
	a := embedded.StartReady(t, node.Config{Name: "a"})
	next, stop := iter.Pull(a.WatchMembers(nodetest.Within(t, 30*time.Second)))
	defer stop()
	last := ""
	awaitMembers := func(want string) {
		t.Helper()
		for last != want {
			members, ok := next()
			var states []string
			for _, m := range members {
				states = append(states, fmt.Sprint(m.Name, ":", m.Role, ":", m.State))
			}
			clear(members) // the caller owns the slice
			if !ok {
				t.Fatalf("got %q, want %q", last, want)
			}
			last = strings.Join(states, " ")
		}
	}
	awaitMembers("a:member:alive")
	b := embedded.StartReady(t, node.Config{Name: "b", Join: []string{a.Address()}})
	c := embedded.StartReady(t, node.Config{Name: "c", Join: []string{a.Address()}})
	awaitMembers("a:member:alive b:member:alive c:member:alive")
	cluster.Must(t, c.Leave(nodetest.Within(t, 30*time.Second)))
	awaitMembers("a:member:alive b:member:alive")
	cluster.Must(t, b.Close())
	awaitMembers("a:member:alive b:member:stopped")
}

func TestLeaveRemovesTheNodeAndClosesTheServer(t *testing.T) {
	t.Parallel()
	a := embedded.StartReady(t, node.Config{})
	ctx := nodetest.Within(t, 30*time.Second)
	nodetest.WantError(t, a.Leave(ctx), client.ErrConflict, "only member")
	cluster.Must(t, embedded.PutText(ctx, a, "key", "value"))

	cfg := node.Config{Data: t.TempDir(), Join: []string{a.Address()}, NoRejoin: true}
	member := embedded.StartReady(t, cfg)
	replica := embedded.StartReady(t, node.Config{Join: cfg.Join, Replica: true, WaitAfterLeave: true})
	for _, s := range []*node.Server{replica, member} {
		cluster.Must(t, s.Leave(ctx))
		if !sleep.IsClosed(s.Done()) {
			t.Error("the server runs after Leave")
		}
		cluster.Must(t, s.Leave(ctx))
	}
	for members := range a.WatchMembers(ctx) {
		if len(members) == 1 {
			break
		}
	}
	cluster.Must(t, embedded.PutText(ctx, a, "key", "value"))
	_, err := node.Start(ctx, cfg)
	nodetest.WantError(t, err, node.ErrStopped, "removed from the cluster")
}

func TestLeaveReturnsTheReasonIfTheNodeStays(t *testing.T) {
	t.Parallel()
	a := embedded.StartReady(t, node.Config{})
	b := embedded.StartReady(t, node.Config{Join: []string{a.Address()}})
	cluster.Must(t, a.WaitReady(nodetest.Within(t, 30*time.Second)))
	results := make(chan error)
	for _, s := range []*node.Server{a, b} {
		go func() { results <- s.Leave(nodetest.Within(t, 30*time.Second)) }()
	}
	first, second := <-results, <-results
	if (first == nil) == (second == nil) || sleep.IsClosed(a.Done()) == sleep.IsClosed(b.Done()) {
		t.Fatalf("got %v and %v, want exactly one node to leave", first, second)
	}
	nodetest.WantError(t, errors.Join(first, second), client.ErrConflict, "")
}

func TestServerClientReachesANodeThatWaitsOutsideItsCluster(t *testing.T) {
	t.Parallel()
	a := embedded.StartReady(t, node.Config{})
	s := embedded.StartReady(t, node.Config{Join: []string{a.Address()}, Replica: true, WaitAfterLeave: true})
	_, err := s.Client().Leave(t.Context()) // unlike Server.Leave, this does not close the server
	cluster.Must(t, err)
	nodetest.Await(t, "reason of the waiting node", func() bool {
		err := s.WaitReady(nodetest.Within(t, 100*time.Millisecond))
		return err != nil && strings.Contains(err.Error(), "waiting to be stopped")
	})
	nodetest.WantError(t, embedded.PutText(t.Context(), s, "key", ""), client.ErrNotReady, "has left the cluster")
}

// BenchmarkStartUntilReady measures how long a new node takes to become ready, and how much longer two
// nodes take that then join it.
func BenchmarkStartUntilReady(b *testing.B) {
	var alone, joined, slowest time.Duration
	for b.Loop() {
		began := time.Now()
		first := embedded.StartReady(b, node.Config{})
		alone += time.Since(began)

		began = time.Now()
		join := []string{first.Address()}
		others := []*node.Server{embedded.StartServer(b, node.Config{Join: join}), embedded.StartServer(b, node.Config{Join: join})}
		for _, s := range others {
			cluster.Must(b, s.WaitReady(nodetest.Within(b, time.Minute)))
		}
		joined += time.Since(began)
		slowest = max(slowest, time.Since(began))
		for _, s := range append(others, first) {
			cluster.Must(b, s.Close())
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(alone.Seconds()/float64(b.N), "s/first")
	b.ReportMetric(joined.Seconds()/float64(b.N), "s/joiners")
	b.ReportMetric(slowest.Seconds(), "s/slowest-joiners")
}
