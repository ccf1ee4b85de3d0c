package node

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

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
