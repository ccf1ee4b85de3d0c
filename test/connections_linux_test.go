//go:build e2e

package test

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// Watches are never evicted, so only a limit for each application leaves connections to the others.
func TestOneTokenCannotTakeAllConnections(t *testing.T) {
	t.Parallel()
	const flood, quiet = "token-of-the-flooding-application", "token-of-the-quiet-application"
	const connections = 128 // half of the file limit
	program := filepath.Join(t.TempDir(), "snakes")
	script := fmt.Sprintf("#!/bin/sh\nulimit -n 256 && exec %s \"$@\"\n", cluster.Binary(t))
	must(t, os.WriteFile(program, []byte(script), 0o700))
	tokens := filepath.Join(t.TempDir(), "tokens.txt")
	writeSecrets(t, tokens, "write "+flood+" name=flood", "write "+quiet+" name=quiet")
	n := cluster.New(t, cluster.Options{Nodes: 1, Binary: program}).Node(0)
	giveSecret(t, n, oldSecret)
	n.Start("--token-file", tokens)
	awaitReady(t, n, time.Minute)

	client := n.NewClient()
	watch := func(token string) int {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Addr()+"/-/watch", nil)
		must(t, err)
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := client.Do(request)
		must(t, err)
		t.Cleanup(func() { _ = response.Body.Close() })
		return response.StatusCode
	}
	authenticate := func(token string) error {
		raw, err := net.Dial("tcp", n.Addr())
		must(t, err)
		defer raw.Close()
		_, err = redis.NewConn(raw).Do("auth", token)
		return err
	}
	for i := range connections {
		if status := watch(flood); status != http.StatusOK {
			t.Fatalf("watch %d: got status %d", i, status)
		}
	}
	if status := watch(flood); status != http.StatusServiceUnavailable {
		t.Errorf("a watch above the limit: got status %d, want 503", status)
	}
	if err := authenticate(flood); fmt.Sprint(err) != "ERR max number of clients reached" {
		t.Errorf("AUTH above the limit: got %v", err)
	}
	if status := watch(quiet); status != http.StatusOK {
		t.Errorf("a watch of another application: got status %d", status)
	}
	must(t, authenticate(quiet))
}
