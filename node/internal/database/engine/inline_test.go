package engine

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// The sleeps in this file advance the fake clock.

// runAsClient runs a transaction that may run inline, and reports whether it has.
func (n *backupNode) runAsClient(f func(*Tx)) (isInline bool) {
	n.must(n.Engine.do(n.t.Context(), 9, &Transaction{Portable: encodedRequest(nil), Run: func(tx *Tx) error {
		isInline = bytes.Contains(debug.Stack(), []byte("runInline"))
		f(tx)
		return nil
	}}))
	return isInline
}

// withIdleLane runs test while the lane of database 9 is waiting.
func withIdleLane(t *testing.T, test func(*testing.T, *backupNode)) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		n.rest()
		synctest.Wait()
		test(t, n)
	})
}

func TestAnInlineWriteIsWrittenBackOnTime(t *testing.T) {
	withIdleLane(t, func(t *testing.T, n *backupNode) {
		if !n.runAsClient(putBytes("9/key", 1)) {
			t.Error("the transaction of a lone client has not run inline")
		}
		time.Sleep(writeBackDelay + time.Millisecond)
		if _, err := n.Memory().Lookup("9/key"); err != nil {
			t.Errorf("got %v, want the write-back", err)
		}
	})
}

func TestNoRoundRunsInlineAfterConcurrentClients(t *testing.T) {
	withIdleLane(t, func(t *testing.T, n *backupNode) {
		n.CommitTime.Store(int64(time.Millisecond))
		var running sync.WaitGroup
		for range 3 {
			running.Go(func() { n.runAsClient(putBytes("9/key", 1)) })
		}
		running.Wait()
		for _, want := range []bool{false, true} {
			synctest.Sleep(maxGather)
			if got := n.runAsClient(putBytes("9/key", 2)); got != want {
				t.Errorf("the transaction has run inline: %t, want %t", got, want)
			}
		}
	})
}

func TestAClientDoesNotOvertakeTheInbox(t *testing.T) {
	withIdleLane(t, func(t *testing.T, n *backupNode) {
		earlier := &Transaction{Run: func(tx *Tx) error {
			putBytes("9/key", 1)(tx)
			return nil
		}}
		l := n.Engine.lane(9)
		l.inbox.Lock()
		l.inbox.expected = 2 // as if the lane's goroutine had not woken up yet
		l.inbox.Unlock()
		l.submit(&request{ctx: replication.EnsureDeadline(t.Context()), transactions: []*Transaction{earlier}})
		exists := false
		n.runAsClient(func(tx *Tx) { exists = tx.Get("9/key").Exists })
		if !exists {
			t.Error("the later transaction has run first")
		}
	})
}

func TestTheLaneRepeatsAnInlineRoundThatWasOvertaken(t *testing.T) {
	withIdleLane(t, func(t *testing.T, n *backupNode) {
		n.Engine.cfg.Coordinator = &yieldingOnce{Coordinator: n}
		began := time.Now()
		if n.runAsClient(putBytes("9/key", 1)) {
			t.Error("the second round has run inline")
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("the second round has waited for %v", took)
		}
	})
}

// yieldingOnce loses its first commit to another node.
type yieldingOnce struct {
	store.Coordinator
	hasYielded bool
}

func (c *yieldingOnce) UpdateHead(ctx context.Context, key string, s *replication.Series, f change) (receipt, error) {
	if !c.hasYielded {
		c.hasYielded = true
		return receipt{}, errYielded
	}
	return c.Coordinator.UpdateHead(ctx, key, s, f)
}

func TestAPanicOfTheLaneEndsTheProcessEvenIfTheClientRecovers(t *testing.T) {
	const isChild = "SNAKES_TEST_PANICS"
	if os.Getenv(isChild) != "" {
		withIdleLane(t, func(_ *testing.T, n *backupNode) {
			defer os.Exit(0)
			n.Engine.cfg.HasNotifications = func(string) bool { panic("planted") }
			n.runAsClient(putBytes("9/key", 1))
		})
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), isChild+"=1")
	if output, err := child.CombinedOutput(); err == nil || !bytes.Contains(output, []byte("panic: planted")) {
		t.Errorf("got %v and %q, want a crash", err, output)
	}
}
