package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestStartStatesWhyItFails(t *testing.T) {
	t.Parallel()
	_, err := Start(t.Context(), Config{Data: t.TempDir(), Replica: true, Bind: "0.0.0.0"})
	usage, _ := errors.AsType[*UsageError](err)
	for _, text := range []string{"Config.Replica requires Config.Join", "set Config.SecretFile and Config.TokenFile, or Config.Insecure"} {
		nodetest.WantError(t, err, nil, text)
		if usage == nil || !strings.Contains(usage.Error(), text) || strings.Contains(usage.Error(), "--") {
			t.Errorf("got usage error %v, want %q and no flag", usage, text)
		}
	}

	// The node waits for an address that this machine does not have (RFC 5737).
	await(t, "error that names the address", func() bool {
		_, err := Start(nodetest.Within(t, 200*time.Millisecond), Config{Data: t.TempDir(), Bind: "203.0.113.77", Insecure: true})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v, want a timeout", err)
		}
		return strings.Contains(err.Error(), "203.0.113.77")
	})
}

func TestStartRejectsTooLittleMemory(t *testing.T) {
	t.Parallel()
	for _, memory := range []int64{-1, 256, 256 << 10, 16<<20 - 1} {
		_, err := Start(t.Context(), Config{Data: t.TempDir(), Memory: memory})
		nodetest.WantError(t, err, nil, fmt.Sprintf("Config.Memory of %d bytes is below the 16 MiB", memory))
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

func TestOnlyTheServerClientIsAnAdminWithoutAToken(t *testing.T) {
	t.Parallel()
	ca, roots := nodetest.NewCA(t)
	for name, cfg := range map[string]Config{
		"password":       {Password: "a-password-for-this-test"},
		"tokens":         {TokenFile: nodetest.SavedFile(t, nodetest.SharedTokens)},
		"tokens and TLS": {TokenFile: nodetest.SavedFile(t, nodetest.SharedTokens), TLSCAKey: ca},
	} {
		t.Run(name, func(t *testing.T) {
			cfg.Bind = loopback
			cfg.SecretFile = nodetest.SavedFile(t, nodetest.OldSecret)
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
			nodetest.WantError(t, err, client.ErrUnauthorized, "")
			_, err = outside.Undrain(ctx)
			nodetest.WantError(t, err, client.ErrUnauthorized, "")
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
	ctx := nodetest.Within(t, 30*time.Second)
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

// processUsage is what the process holds after a garbage collection.
type processUsage struct {
	goroutines, files int
	heap              uint64
}

func measureUsage() processUsage {
	runtime.GC()
	runtime.GC() // empties each sync.Pool
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	files, _ := os.ReadDir("/dev/fd") // Windows has no such directory
	return processUsage{runtime.NumGoroutine(), len(files), memory.HeapAlloc}
}

// useAndCloseCluster returns functions that name the parts of the closed nodes that are still in memory.
// The test's cleanup keeps the servers themselves.
func useAndCloseCluster(t *testing.T) (retained []func() string) {
	cfg := Config{AnyKeys: true, AtomicDatabases: []string{"1"}}
	servers := []*Server{startReady(t, cfg)}
	cfg.Join = []string{servers[0].Address()}
	servers = append(servers, startServer(t, cfg), startServer(t, cfg))
	ctx := nodetest.Within(t, time.Minute)
	for _, s := range servers {
		cluster.Must(t, s.WaitReady(ctx))
	}
	for i, s := range servers {
		c := s.Client()
		cluster.Must(t, putText(ctx, s, fmt.Sprint("large", i), string(make([]byte, 1<<20))))
		cluster.Must(t, putText(ctx, s, "1/atomic", "value"))
		_, _, err := c.Add(ctx, "counter", 1, time.Hour, client.Default)
		cluster.Must(t, err)
		lock, err := c.Lock(ctx, "lock", client.LockConfig{})
		cluster.Must(t, err)
		_, err = c.Lock(ctx, "lock", client.LockConfig{NoWait: true}) // the node remembers the holder for a minute
		nodetest.WantError(t, err, client.ErrLockHeld, "")
		cluster.Must(t, lock.Unlock(ctx))
		for _, err := range c.Watch(ctx, client.Watch{Key: "counter", Marker: client.Beginning}) {
			cluster.Must(t, err)
			break
		}
		_, err = c.Publish(ctx, "news", nil)
		cluster.Must(t, err)
		useRedis(t, s.Address())
		n := s.node.Load()
		retained = append(retained,
			isRetained(n), isRetained(n.store), isRetained(n.membership), isRetained(n.replication))
	}
	for _, s := range servers {
		cluster.Must(t, s.Close())
	}
	return retained
}

// useRedis runs commands that leave timers or subscriptions behind.
func useRedis(t *testing.T, address string) {
	conn, err := net.Dial("tcp", address)
	cluster.Must(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, "hello 3\r\nclient tracking on\r\nget cached\r\nselect 1\r\nincr n\r\n"+
		"eval \"return 1\" 0\r\nblpop jobs 0.01\r\nscan 0\r\nsubscribe news\r\nquit\r\n")
	cluster.Must(t, err)
	if replies, err := io.ReadAll(conn); err != nil || bytes.Contains(replies, []byte("\n-")) {
		t.Fatalf("got %q, %v", replies, err)
	}
}

func isRetained[T any](p *T) func() string {
	w := weak.Make(p)
	return func() string {
		if p := w.Value(); p != nil {
			return fmt.Sprintf("%T ", p)
		}
		return ""
	}
}

// The test measures the whole process, so it runs in one of its own.
func TestClosedServersReleaseGoroutinesFilesAndMemory(t *testing.T) {
	t.Parallel()
	const isChild = "SNAKES_TEST_LEAKS"
	if os.Getenv(isChild) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), isChild+"=1")
		if output, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, output)
		}
		return
	}
	const heapSlack = 2 << 20 // for what packages initialize on first use; one cluster holds 6 MB
	before := measureUsage()
	var checks []func() string
	for range 2 {
		checks = append(checks, useAndCloseCluster(t)...)
	}
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		now := measureUsage()
		retained := ""
		for _, check := range checks {
			retained += check()
		}
		if retained == "" && now.goroutines <= before.goroutines && now.files <= before.files &&
			now.heap <= before.heap+heapSlack {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("got %+v, want at most %+v; still in memory: %s", now, before, retained)
		}
	}
}
