package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/test/support/cluster"
)

// startServer starts a node that runs until the test ends.
func startServer(t testing.TB, cfg Config) *Server {
	t.Helper()
	if cfg.Data == "" {
		cfg.Data = t.TempDir()
	}
	s, err := Start(t.Context(), cfg)
	cluster.Must(t, err)
	t.Cleanup(func() { _ = s.Close() }) // the tests that depend on the result check it
	return s
}

// startReady is like startServer, and also waits until the node is ready.
func startReady(t testing.TB, cfg Config) *Server {
	t.Helper()
	s := startServer(t, cfg)
	cluster.Must(t, s.WaitReady(within(t, 30*time.Second)))
	return s
}

func within(t testing.TB, timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

func putText(ctx context.Context, s *Server, key, text string) error {
	_, err := s.Client().Put(ctx, key, client.Value{Data: []byte(text)}, client.Default)
	return err
}

// wantError checks that err matches target, unless that is nil, and contains text.
func wantError(t *testing.T, err, target error, text string) {
	t.Helper()
	if err == nil || target != nil && !errors.Is(err, target) || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want %v with %q", err, target, text)
	}
}

// joinAndWrite starts two nodes that join a new cluster concurrently. Each writes as soon as it is ready.
func joinAndWrite(t *testing.T) {
	first := startReady(t, Config{})
	var joining sync.WaitGroup
	for i := range 2 {
		s := startServer(t, Config{Join: []string{first.Address()}})
		joining.Go(func() {
			ctx := within(t, 30*time.Second)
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
	s := startServer(t, Config{Join: []string{cluster.FreeAddress(t)}, JoinOnly: true})
	await(t, "reason that names the field", func() bool {
		err := s.WaitReady(within(t, 100*time.Millisecond))
		if !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), " --") {
			t.Fatalf("got %v, want a timeout that names no flag", err)
		}
		return strings.Contains(err.Error(), "Config.JoinOnly")
	})
}

func TestStartStatesWhyItFails(t *testing.T) {
	t.Parallel()
	_, err := Start(t.Context(), Config{Data: t.TempDir(), Replica: true, Bind: "0.0.0.0"})
	usage, _ := errors.AsType[*UsageError](err)
	for _, text := range []string{"Config.Replica requires Config.Join", "set Config.SecretFile and Config.TokenFile, or Config.Insecure"} {
		wantError(t, err, nil, text)
		if usage == nil || !strings.Contains(usage.Error(), text) || strings.Contains(usage.Error(), "--") {
			t.Errorf("got usage error %v, want %q and no flag", usage, text)
		}
	}

	// The node waits for an address that this machine does not have (RFC 5737).
	await(t, "error that names the address", func() bool {
		_, err := Start(within(t, 200*time.Millisecond), Config{Data: t.TempDir(), Bind: "203.0.113.77", Insecure: true})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v, want a timeout", err)
		}
		return strings.Contains(err.Error(), "203.0.113.77")
	})
}

func TestClosedServerReturnsErrStopped(t *testing.T) {
	t.Parallel()
	s := startReady(t, Config{})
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
	wantError(t, s.WaitReady(t.Context()), ErrStopped, "")
	wantError(t, s.Leave(t.Context()), ErrStopped, "")
	err := putText(t.Context(), s, "key", "")
	wantError(t, err, ErrStopped, "")
	if errors.Is(err, client.ErrMaybeExecuted) {
		t.Errorf("got %v for a write that was never sent", err)
	}
}

func TestWaitingCallsReturnErrStoppedAfterClose(t *testing.T) {
	t.Parallel()
	s := startReady(t, Config{})
	c := s.Client()
	ctx := within(t, 30*time.Second)
	var waiting, running sync.WaitGroup
	start := func(name string, call func(isWaiting func()) error) {
		waiting.Add(1)
		running.Go(func() {
			isWaiting := sync.OnceFunc(waiting.Done)
			defer isWaiting()
			if err := call(isWaiting); !errors.Is(err, ErrStopped) || ctx.Err() != nil {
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

func TestStartRejectsTooLittleMemory(t *testing.T) {
	t.Parallel()
	for _, memory := range []int64{-1, 256, 256 << 10, 16<<20 - 1} {
		_, err := Start(t.Context(), Config{Data: t.TempDir(), Memory: memory})
		wantError(t, err, nil, fmt.Sprintf("Config.Memory of %d bytes is below the 16 MiB", memory))
	}
}

// A write on an idle connection could otherwise cross the node's closing of that connection.
func TestStoppingNodeKeepsARecentlyUsedConnectionOpen(t *testing.T) {
	t.Parallel()
	other := startReady(t, Config{})
	s := startReady(t, Config{Join: []string{other.Address()}})
	conn, err := net.Dial("tcp", s.Address())
	cluster.Must(t, err)
	defer conn.Close()
	sent := time.Now()
	_, err = io.WriteString(conn, "GET /-/healthy HTTP/1.1\r\nHost: localhost\r\n\r\n")
	cluster.Must(t, err)
	_, err = conn.Read(make([]byte, 1))
	cluster.Must(t, err)
	s.stop()
	_, _ = io.Copy(io.Discard, conn) // until it is closed or reset
	if open := time.Since(sent); open < wire.KeepAliveTime {
		t.Errorf("the connection was closed after %v, want at least %v", open, wire.KeepAliveTime)
	}
}

func TestSecondRunReturnsAnError(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	awaitStates(t, "1: alive", n)
	await(t, "response", func() bool { return strings.HasPrefix(n.ask(t, "PUT", "/key", ""), "20") })
	wantError(t, n.Run(t.Context()), nil, "only once")
	if got := n.ask(t, "GET", "/key", ""); got != "200" {
		t.Errorf("after the second Run: got %s", got)
	}
	n.stop(t)()
	wantError(t, n.Run(t.Context()), nil, "only once")
}

func TestServerClientErrorsNameConfigFields(t *testing.T) {
	t.Parallel()
	s := startReady(t, Config{MaxValue: 1000, PlainKeys: true})
	c := s.Client()
	_, err := c.Lock(t.Context(), "my-service-leader", client.LockConfig{})
	wantError(t, err, client.ErrBadRequest, "the node runs with Config.PlainKeys")
	_, err = c.Batch(t.Context(), []client.Operation{{Method: http.MethodPut, Key: "a-b"}, {Key: "a"}})
	wantError(t, err, client.ErrBadRequest, "the node runs with Config.PlainKeys")
	wantError(t, putText(t.Context(), s, "large", strings.Repeat("v", 5<<20)), client.ErrTooLarge, "")
	if got := ask(t, s.Address(), "PUT", "/a-b", ""); !strings.Contains(got, "--keys plain") {
		t.Errorf("over the network: got %s, want the flag", got)
	}
}

func TestOnlyTheServerClientIsAnAdminWithoutAToken(t *testing.T) {
	t.Parallel()
	ca, roots := newCA(t)
	for name, cfg := range map[string]Config{
		"password":       {Password: "a-password-for-this-test"},
		"tokens":         {TokenFile: savedFile(t, sharedTokens)},
		"tokens and TLS": {TokenFile: savedFile(t, sharedTokens), TLSCAKey: ca},
	} {
		t.Run(name, func(t *testing.T) {
			cfg.Bind = loopback
			cfg.SecretFile = savedFile(t, oldSecret)
			s := startReady(t, cfg)
			ctx := t.Context()
			cluster.Must(t, putText(ctx, s, "key", "private"))
			_, err := s.Client().Undrain(ctx)
			cluster.Must(t, err)
			backup, _, err := s.Client().Backup(ctx)
			cluster.Must(t, err)
			defer backup.Close()
			_, err = s.Client().Restore(ctx, backup, client.RestoreOptions{})
			cluster.Must(t, err)

			// A client on the same machine gains nothing by looking like the in-process one.
			url := client.ServerURL(s.Address(), cfg.TLSCAKey != "")
			outside, err := client.New(client.Config{Servers: []string{url}, RootCAs: roots})
			cluster.Must(t, err)
			defer outside.Close()
			_, _, err = outside.Get(ctx, "key", client.Default)
			wantError(t, err, client.ErrUnauthorized, "")
			_, err = outside.Undrain(ctx)
			wantError(t, err, client.ErrUnauthorized, "")
			for _, host := range []string{inProcessHost, "in-process", "localhost"} {
				request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.Address()+"/key", nil)
				cluster.Must(t, err)
				request.Host = host
				request.Header.Set("Authorization", "Bearer in-process")
				request.Header.Set("X-Forwarded-For", "in-process")
				request.Close = true
				response, err := http.DefaultClient.Do(request)
				cluster.Must(t, err)
				body, _ := io.ReadAll(response.Body)
				_ = response.Body.Close()
				if response.StatusCode/100 != 4 {
					t.Errorf("host %s: got %s %s", host, response.Status, body)
				}
			}
		})
	}
}

func TestServerClientOpensNoSocket(t *testing.T) {
	t.Parallel()
	s := startReady(t, Config{})
	cluster.Must(t, putText(t.Context(), s, "key", "value"))
	backup, _, err := s.Client().Backup(t.Context()) // needs a local admin
	cluster.Must(t, err)
	cluster.Must(t, backup.Close())
	if got := s.node.Load().transport.Stats().Requests; got != 0 {
		t.Errorf("the port has accepted %d connections", got)
	}
}

func TestServerClientWorksAfterTheNodeHasRestartedItself(t *testing.T) {
	t.Parallel()
	first := startReady(t, Config{})
	cluster.Must(t, putText(t.Context(), first, "theirs", "1"))
	data := t.TempDir()
	alone := startReady(t, Config{Data: data})
	cluster.Must(t, putText(t.Context(), alone, "ours", "2"))
	old := alone.node.Load().id
	cluster.Must(t, alone.Close())

	// The data belongs to another cluster, so the node archives it and restarts.
	s := startServer(t, Config{Data: data, Join: []string{first.Address()}})
	c := s.Client()
	ctx := within(t, 30*time.Second)
	next, stop := iter.Pull(s.WatchMembers(ctx))
	defer stop()
	members, isRunning := next()
	cluster.Must(t, s.WaitReady(ctx))
	if s.node.Load().id == old {
		t.Fatal("the node was ready before it had restarted")
	}
	for _, key := range []string{"theirs", "ours"} {
		_, _, err := c.Get(ctx, key, client.Default)
		cluster.Must(t, err)
	}
	for !slices.ContainsFunc(members, func(m client.Member) bool { return m.ID == s.node.Load().id }) {
		if !isRunning {
			t.Fatal("the iterator has ended without the restarted node")
		}
		members, isRunning = next()
	}
}

func TestWatchMembersYieldsEachChange(t *testing.T) {
	t.Parallel()
	a := startReady(t, Config{Name: "a"})
	next, stop := iter.Pull(a.WatchMembers(within(t, 30*time.Second)))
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
	b := startReady(t, Config{Name: "b", Join: []string{a.Address()}})
	c := startReady(t, Config{Name: "c", Join: []string{a.Address()}})
	awaitMembers("a:member:alive b:member:alive c:member:alive")
	cluster.Must(t, c.Leave(within(t, 30*time.Second)))
	awaitMembers("a:member:alive b:member:alive")
	cluster.Must(t, b.Close())
	awaitMembers("a:member:alive b:member:stopped")
}

func TestWatchMembersIgnoresOtherChanges(t *testing.T) {
	t.Parallel()
	s := startReady(t, Config{})
	yields := 0
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for range s.WatchMembers(ctx) {
		yields++
		time.AfterFunc(4*pollInterval, cancel)
		s.node.Load().membership.SetDisk(fmt.Sprint("full", yields))
	}
	if yields != 1 {
		t.Errorf("got %d yields for one state", yields)
	}
}

func TestLeaveRemovesTheNodeAndClosesTheServer(t *testing.T) {
	t.Parallel()
	a := startReady(t, Config{})
	ctx := within(t, 30*time.Second)
	wantError(t, a.Leave(ctx), client.ErrConflict, "only member")
	cluster.Must(t, putText(ctx, a, "key", "value"))

	cfg := Config{Data: t.TempDir(), Join: []string{a.Address()}, NoRejoin: true}
	member := startReady(t, cfg)
	replica := startReady(t, Config{Join: cfg.Join, Replica: true, WaitAfterLeave: true})
	for _, s := range []*Server{replica, member} {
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
	cluster.Must(t, putText(ctx, a, "key", "value"))
	_, err := Start(ctx, cfg)
	wantError(t, err, ErrStopped, "removed from the cluster")
}

func TestLeaveReturnsTheReasonIfTheNodeStays(t *testing.T) {
	t.Parallel()
	a := startReady(t, Config{})
	b := startReady(t, Config{Join: []string{a.Address()}})
	cluster.Must(t, a.WaitReady(within(t, 30*time.Second)))
	results := make(chan error)
	for _, s := range []*Server{a, b} {
		go func() { results <- s.Leave(within(t, 30*time.Second)) }()
	}
	first, second := <-results, <-results
	if (first == nil) == (second == nil) || sleep.IsClosed(a.Done()) == sleep.IsClosed(b.Done()) {
		t.Fatalf("got %v and %v, want exactly one node to leave", first, second)
	}
	wantError(t, errors.Join(first, second), client.ErrConflict, "")
}

func TestServerClientReachesANodeThatWaitsOutsideItsCluster(t *testing.T) {
	t.Parallel()
	a := startReady(t, Config{})
	s := startReady(t, Config{Join: []string{a.Address()}, Replica: true, WaitAfterLeave: true})
	_, err := s.Client().Leave(t.Context()) // unlike Server.Leave, this does not close the server
	cluster.Must(t, err)
	await(t, "reason of the waiting node", func() bool {
		err := s.WaitReady(within(t, 100*time.Millisecond))
		return err != nil && strings.Contains(err.Error(), "waiting to be stopped")
	})
	wantError(t, putText(t.Context(), s, "key", ""), client.ErrNotReady, "has left the cluster")
}

// Without a buffer, the handler of the watch would block until the drain timeout.
func TestCloseDoesNotWaitForAPausedWatch(t *testing.T) {
	t.Parallel()
	s := startReady(t, Config{DrainTimeout: time.Minute})
	cluster.Must(t, putText(t.Context(), s, "key", "value"))
	stallTimeout := s.node.Load().http.mux.StallTimeout
	for _, err := range s.Client().Watch(t.Context(), client.Watch{Key: "key", Marker: client.Beginning}) {
		cluster.Must(t, err)
		paused := time.Now()
		for i := range 10 { // these events are never read
			cluster.Must(t, putText(t.Context(), s, "key", fmt.Sprint(i)))
		}
		cluster.Must(t, s.Close())
		if took := time.Since(paused); took >= stallTimeout {
			t.Errorf("Close returned after %v, want less than the %v after which a stalled client is disconnected",
				took, stallTimeout)
		}
		return
	}
	t.Error("the watch has ended without an event")
}

// BenchmarkStartUntilReady measures how long a new node takes to become ready, and how much longer two
// nodes take that then join it.
func BenchmarkStartUntilReady(b *testing.B) {
	var alone, joined, slowest time.Duration
	for b.Loop() {
		began := time.Now()
		first := startReady(b, Config{})
		alone += time.Since(began)

		began = time.Now()
		join := []string{first.Address()}
		others := []*Server{startServer(b, Config{Join: join}), startServer(b, Config{Join: join})}
		for _, s := range others {
			cluster.Must(b, s.WaitReady(within(b, time.Minute)))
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
