package embedded

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// Serve runs a node with Serve until the test finishes. The returned function stops the node and
// returns the result of Serve.
func Serve(t *testing.T, cfg node.Config) (end func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- node.Serve(ctx, cfg) }()
	end = func() error {
		cancel()
		select {
		case err := <-done:
			done <- err
			return err
		case <-time.After(30 * time.Second):
			return errors.New("Serve has not ended")
		}
	}
	t.Cleanup(func() {
		if err := end(); err != nil {
			t.Errorf("serve %s: %v", cfg.Name, err)
		}
	})
	return end
}

// StartServer starts a node that runs until the test ends.
func StartServer(t testing.TB, cfg node.Config) *node.Server {
	t.Helper()
	if cfg.Data == "" {
		cfg.Data = t.TempDir()
	}
	s, err := node.Start(t.Context(), cfg)
	cluster.Must(t, err)
	t.Cleanup(func() { _ = s.Close() }) // the tests that depend on the result check it
	return s
}

// StartReady is like StartServer, and also waits until the node is ready.
func StartReady(t testing.TB, cfg node.Config) *node.Server {
	t.Helper()
	s := StartServer(t, cfg)
	cluster.Must(t, s.WaitReady(nodetest.Within(t, 30*time.Second)))
	return s
}

// PutText stores text through the client of s.
func PutText(ctx context.Context, s *node.Server, key, text string) error {
	_, err := s.Client().Put(ctx, key, client.Value{Data: []byte(text)}, client.Default)
	return err
}
