//go:build e2e

package systemd

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

const patience = time.Minute

// manager takes the place of systemd: it has a socket for notifications and records them.
type manager struct {
	t    *testing.T
	path string

	mu   sync.Mutex // guards the field below
	told []string
}

func newManager(t *testing.T) *manager {
	t.Helper()
	if runtime.GOOS != "linux" {
		cluster.SkipMissing(t, "systemd is for Linux")
	}
	dir, err := os.MkdirTemp("", "") // the path of a socket is 108 bytes at most
	must(t, err)
	m := &manager{t: t, path: filepath.Join(dir, "notify")}
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: m.path, Net: "unixgram"})
	must(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for buffer := make([]byte, 4096); ; {
			n, err := conn.Read(buffer)
			if err != nil {
				return // it is closed
			}
			m.mu.Lock()
			m.told = append(m.told, string(bytes.Clone(buffer[:n])))
			m.mu.Unlock()
		}
	}()
	t.Cleanup(func() {
		_ = conn.Close() // it is only read from
		<-done
		must(t, os.RemoveAll(dir))
	})
	return m
}

// node declares a single-node cluster that notifies m, with additional environment variables.
func (m *manager) node(args []string, environment ...string) *cluster.Node {
	c := cluster.New(m.t, cluster.Options{Env: append(environment, "NOTIFY_SOCKET="+m.path)})
	return c.AddNode(args...)
}

// words returns all lines of the notifications so far.
func (m *manager) words() (all []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, message := range m.told {
		all = append(all, strings.Split(message, "\n")...)
	}
	return all
}

// await waits until matches returns true for a line after the first from lines, and returns the
// number of lines up to that one.
func (m *manager) await(from int, what string, matches func(line string) bool) int {
	m.t.Helper()
	upto := 0
	cluster.Await(m.t, patience, what, func() error {
		words := m.words()
		i := slices.IndexFunc(words[min(from, len(words)):], matches)
		if i < 0 {
			return fmt.Errorf("told so far: %q", words)
		}
		upto = from + i + 1
		return nil
	})
	return upto
}

func (m *manager) awaitLine(from int, line string) int {
	m.t.Helper()
	return m.await(from, line, func(told string) bool { return told == line })
}

func (m *manager) awaitStatus(from int, begins string) int {
	m.t.Helper()
	return m.await(from, "STATUS="+begins, func(told string) bool { return strings.HasPrefix(told, "STATUS="+begins) })
}

func TestNodeTellsItsLifeToTheManager(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	n := m.node(nil)
	n.Launch()
	ready := m.awaitLine(0, "READY=1")
	if r := n.Do(http.MethodGet, "/-/healthy", ""); r.Err != nil || r.Status != http.StatusOK {
		t.Errorf("a request once the node is ready: got %d, %v, want an answer", r.Status, r.Err)
	}
	ready = m.awaitStatus(ready, "Ready at "+n.Addr()+"; 1 of 1 member alive in cluster ")

	n.HangUp()
	reloading := m.awaitLine(ready, "RELOADING=1")
	reloaded := m.awaitLine(reloading, "READY=1")
	if err := n.Put("foo", "bar").Expect(http.StatusCreated); err != nil {
		t.Errorf("after SIGHUP, without anything to read again: %v", err)
	}

	n.Stop()
	stopping := m.awaitLine(reloaded, "STOPPING=1")
	if rest := m.words()[stopping:]; slices.Contains(rest, "READY=1") {
		t.Errorf("told after STOPPING=1: %q", rest)
	}
}

// A node that is alone must notify systemd that it is ready. Otherwise units that wait for each
// other would never start.
func TestNodeThatFindsNobodyIsReadyAndSaysThatItLooks(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	n := m.node([]string{"--join", "127.0.0.1:1"})
	n.Launch()
	m.awaitStatus(m.awaitLine(0, "READY=1"), "Joining at "+n.Addr()+": no cluster member has been reached yet: 127.0.0.1:1")
	if r := n.Do(http.MethodGet, "/-/ready", ""); r.Status != http.StatusServiceUnavailable {
		t.Errorf("/-/ready: got %d, want 503: the unit is up, the node not ready", r.Status)
	}
}

func TestStatusFollowsTheCluster(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	// Both nodes send their status to the same socket.
	c := cluster.New(t, cluster.Options{Nodes: 2, Env: []string{"NOTIFY_SOCKET=" + m.path}})
	c.Start()
	line := "Ready at " + c.Node(0).Addr() + "; "
	both := m.awaitStatus(0, line+"2 of 2 members alive")
	c.Node(1).Kill()
	m.awaitStatus(both, "Not ready at "+c.Node(0).Addr()+": a plain PUT needs 2 of 2 members; 1 is alive")
}

// systemd kills a service that sends STOPPING=1 and then keeps running.
func TestNodeThatWaitsAfterItHasLeftRuns(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	c := cluster.New(t, cluster.Options{Nodes: 2, Args: []string{"--wait-after-leave"}, Env: []string{"NOTIFY_SOCKET=" + m.path, "WATCHDOG_USEC=3000000"}})
	c.Start()
	n := c.Node(1)
	must(t, n.Do(http.MethodPost, "/-/leave", "").Expect(http.StatusAccepted))
	waits := m.awaitStatus(0, "Left the cluster; waiting to be stopped")
	c.Node(0).Kill() // so that all further notifications are from n
	waits = max(waits, len(m.words()))
	for range 3 {
		waits = m.awaitLine(waits, "WATCHDOG=1")
	}
	if told := m.words(); slices.Contains(told, "STOPPING=1") {
		t.Errorf("it says that it stops: %q", told)
	}
	n.Stop()
	stopping := m.awaitLine(waits, "STOPPING=1")
	if rest := m.words()[stopping:]; slices.Contains(rest, "WATCHDOG=1") {
		t.Errorf("told after STOPPING=1: %q", rest)
	}
}

// systemd treats a service that exits before it is ready as failed, and restarts it.
func TestNodeThatStaysDownIsNoFailure(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	c := cluster.New(t, cluster.Options{Nodes: 2})
	c.Start()
	n := c.Node(1)
	must(t, n.Do(http.MethodPost, "/-/leave", "").Expect(http.StatusAccepted))
	n.AwaitExit(patience)
	again := m.node([]string{"--no-rejoin"})
	again.Data = n.Data
	again.Launch()
	if code := again.AwaitExit(patience); code != 0 {
		t.Errorf("got exit code %d, want 0", code)
	}
	m.awaitStatus(m.awaitLine(0, "READY=1"), "Left its cluster and stays down. To rejoin: touch "+n.Data)
}

func TestWatchdogIsFedWhileNobodyWrites(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	n := m.node(nil, "WATCHDOG_USEC=3000000")
	n.Launch()
	told := m.awaitLine(0, "READY=1")
	for range 3 {
		told = m.awaitLine(told, "WATCHDOG=1")
	}
	n.Stop()
}

func TestNodeRefusesAWatchdogThatMakesNoSense(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	n := m.node(nil, "WATCHDOG_USEC=soon")
	n.Launch()
	if code := n.AwaitExit(patience); code != 2 || !strings.Contains(n.Log(), "WATCHDOG_USEC") {
		t.Errorf("got exit code %d and %q, want 2 and a word about WATCHDOG_USEC", code, n.Log())
	}
}
