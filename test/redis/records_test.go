//go:build e2e

package redis

import (
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

func TestCollectionsSurviveBackupAndRestore(t *testing.T) {
	t.Parallel()
	source, target := cluster.Start(t, 1).Node(0), cluster.Start(t, 1).Node(0)
	snakes := func(n *cluster.Node, args ...string) {
		t.Helper()
		output, err := n.Snakes(t, args...)
		if err != nil {
			t.Fatalf("snakes %s: %v\n%s", args[0], err, output)
		}
	}
	writeSamples(t, source)
	backup := filepath.Join(t.TempDir(), "keys.backup")
	snakes(source, "backup", backup)
	snakes(target, "restore", backup)
	wantSamples(t, target)
}

func TestCollectionWrittenOverHTTP(t *testing.T) {
	t.Parallel()
	n := cluster.Start(t, 1).Node(0)
	response := n.Do(http.MethodPut, "/0/scores", "{\n  \"ann\": 2,\n  \"bob\": 1\n}\n", "Content-Type: application/json; charset=utf-8; redis=zset")
	cluster.Must(t, response.Expect(http.StatusCreated))
	doOrRetry(t, connectTo(t, n), "zincrby", "scores", "0.5", "ann")
	cluster.Must(t, n.Get("0/scores").Expect(http.StatusOK, `{"bob":1,"ann":2.5}`))
}

// A session must not be duplicated if two requests rotate its ID through different nodes.
func TestRenamesThroughDifferentNodesHaveAtMostOneWinner(t *testing.T) {
	t.Parallel()
	nodes := cluster.Start(t, 3)
	admin := connectTo(t, nodes.Node(0))
	destinations := []string{"first", "second"}
	clients := []*redis.Conn{connectTo(t, nodes.Node(1)), connectTo(t, nodes.Node(2))}
	for range 40 {
		doOrRetry(t, admin, "del", "first", "second")
		doOrRetry(t, admin, "hset", "session", "user", "ann")
		errs := make([]error, len(clients))
		var renames sync.WaitGroup
		for i, c := range clients {
			renames.Go(func() { _, errs[i] = c.Do("rename", "session", destinations[i]) })
		}
		renames.Wait()
		for i, err := range errs {
			if err != nil && !strings.Contains(err.Error(), "no such key") {
				t.Logf("the rename to %s failed: %v", destinations[i], err) // possible on a busy machine
			} else if found := doOrRetry(t, admin, "hget", destinations[i], "user") == "ann"; found != (err == nil) {
				t.Fatalf("the rename to %s returned %v; the destination exists: %t", destinations[i], err, found)
			}
		}
		if copies := doOrRetry(t, admin, "exists", "session", "first", "second"); copies != "1" {
			t.Fatalf("there are %s copies after renames that returned %v", copies, errs)
		}
	}
}
