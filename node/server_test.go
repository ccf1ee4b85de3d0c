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
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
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
	cluster.Must(t, s.WaitReady(nodetest.Within(t, 30*time.Second)))
	return s
}

func putText(ctx context.Context, s *Server, key, text string) error {
	_, err := s.Client().Put(ctx, key, client.Value{Data: []byte(text)}, client.Default)
	return err
}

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
