//go:build e2e

package test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// Twenty clients compete for the lock, and each must eventually acquire it.
func TestALockHasOneHolderWhileNodesFail(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
	c.Start()
	var mu sync.Mutex // guards holder and token
	var holder *client.Lock
	var token int64
	var running sync.WaitGroup
	for i := range 20 {
		users := clientOf(t, c, i%3)
		running.Go(func() {
			for range 5 {
				l, err := users.Lock(t.Context(), "job", client.LockConfig{TTL: 5 * time.Second})
				if err != nil {
					t.Errorf("client %d: %v", i, err)
					return
				}
				mu.Lock()
				if holder != nil && !isLost(holder) && time.Now().Before(holder.Until()) {
					t.Errorf("client %d has got the lock while another one holds it", i)
				}
				if l.Token() <= token {
					t.Errorf("client %d has got token %d after %d", i, l.Token(), token)
				}
				holder, token = l, l.Token()
				mu.Unlock()
				time.Sleep(20 * time.Millisecond)
				mu.Lock()
				if holder == l {
					holder = nil
				}
				mu.Unlock()
				if err := l.Unlock(context.Background()); err != nil {
					t.Logf("client %d: %v", i, err) // the lock expired during a long partition
				}
			}
		})
	}
	done := make(chan struct{})
	go func() { running.Wait(); close(done) }()
	failInTurn(c, done)
}

// Neither the TTL nor the wait is over during this test, so only a notification can end the requests.
func TestLockWaitersNoticeIsolationAndRelease(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
	c.Start()
	replica := startReplicas(t, c, 1)[0]
	const lock = "/-/locks/job?holder=01234567890123456789"
	must(t, c.Node(0).Retry("POST", lock+"&ttl=1h", "").Expect(200))
	wait := func(n *cluster.Node, send func(string, string, string, ...string) cluster.Response) <-chan cluster.Response {
		response := make(chan cluster.Response, 1)
		go func() { response <- send("POST", "/-/locks/job?wait=1h&host="+n.Host, "") }()
		c.Await(time.Minute, "a waiter", func() error {
			r := c.Node(0).Get("job")
			if _, list, _ := strings.Cut(r.Body, "waiting"); !strings.Contains(list, n.Host) {
				return fmt.Errorf("got %s", r)
			}
			return nil
		})
		return response
	}
	isolated := wait(c.Node(2), c.Node(2).Do)
	c.Cut([]int{2}, []int{0, 1, 3})
	began := time.Now()
	must(t, (<-isolated).Expect(503))
	t.Logf("the isolated node responded after %v", time.Since(began))
	next := wait(replica, replica.Retry)
	began = time.Now()
	must(t, c.Node(1).Retry("DELETE", lock, "").Expect(204))
	must(t, (<-next).Expect(200))
	t.Logf("the stale entry was skipped after %v", time.Since(began))
}

func isLost(l *client.Lock) bool {
	select {
	case <-l.Lost():
		return true
	default:
		return false
	}
}

// Nodes fail during the test, and so does one process that holds the lock.
func TestCommandsUnderALockRunOneByOne(t *testing.T) {
	t.Parallel()
	c := &contest{T: t, c: cluster.Start(t, 3), log: filepath.Join(t.TempDir(), "log")}
	var servers []string
	for _, n := range c.c.Nodes() {
		servers = append(servers, n.Addr())
	}
	c.servers = strings.Join(servers, ",")

	dies := c.start(3 * time.Second)
	first, pid := c.await(0)
	if pid != dies.Process.Pid {
		t.Fatalf("process %d has the lock, want %d", pid, dies.Process.Pid)
	}
	var all []*exec.Cmd
	// A TTL of one minute lets each process renew its lock in time, even on a very busy machine.
	for range 20 {
		all = append(all, c.start(time.Minute, "--", "sh", "-c", `echo $SNAKES_LOCK_TOKEN >> `+c.log+`; sleep 0.05; echo $SNAKES_LOCK_TOKEN >> `+c.log))
	}
	time.Sleep(time.Second) // lets them start waiting
	killed := time.Now()
	_ = dies.Process.Kill()
	_ = dies.Wait()
	c.await(first)
	t.Logf("the next one had the lock %v after the last one was killed", time.Since(killed).Round(time.Millisecond))
	for i := range 3 {
		c.c.Node(i).Kill()
		time.Sleep(500 * time.Millisecond)
		c.c.Node(i).Start()
		c.c.AwaitMembers(time.Minute)
	}
	for _, cmd := range all {
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	}
	text, err := os.ReadFile(c.log)
	if err != nil {
		t.Fatal(err)
	}
	tokens := strings.Fields(string(text))
	if len(tokens) != 2*len(all) {
		t.Errorf("there are %d lines, want two of each of %d commands", len(tokens), len(all))
	}
	for i := 1; i < len(tokens); i++ {
		if i%2 == 1 && tokens[i] != tokens[i-1] || i%2 == 0 && tokens[i] <= tokens[i-1] {
			t.Errorf("commands ran at the same time, or with a token too low: %v", tokens)
			break
		}
	}
}

// failInTurn kills, freezes and partitions one node after another, until done is closed.
func failInTurn(c *cluster.Cluster, done <-chan struct{}) {
	for i := 0; ; i++ {
		victim := i / 3 % 3
		switch n := c.Node(victim); i % 3 {
		case 0:
			n.Kill()
			time.Sleep(time.Second)
			n.Start()
		case 1:
			n.Freeze()
			time.Sleep(1500 * time.Millisecond)
			n.Thaw()
		case 2:
			c.Cut([]int{victim}, []int{(victim + 1) % 3, (victim + 2) % 3})
			time.Sleep(2 * time.Second)
			c.Heal()
		}
		select {
		case <-done:
			return
		case <-time.After(2 * time.Second):
		}
	}
}
