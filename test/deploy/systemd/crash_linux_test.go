//go:build e2e

package systemd

import (
	"net/http"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/support/cluster"
)

// systemd does not restart the unit after exit code 2, which is reserved for invalid command lines.
func TestACrashIsNoWrongCommandLine(t *testing.T) {
	allowCoreFiles(t)
	for name, crash := range map[string]func(t *testing.T, n *cluster.Node){
		"aborted by the watchdog": func(t *testing.T, n *cluster.Node) { must(t, unix.Kill(n.PID(), unix.SIGABRT)) },
		"out of memory": func(t *testing.T, n *cluster.Node) {
			must(t, unix.Prlimit(n.PID(), unix.RLIMIT_AS, &unix.Rlimit{Cur: 1, Max: unix.RLIM_INFINITY}, nil))
			for value := strings.Repeat("v", 1<<20); n.Running(); {
				n.Put("foo", value) // the result does not matter; the goal is to exhaust the node's memory
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "out of memory" && cluster.RaceEnabled() {
				t.Skip("the race detector needs memory, too, and ends with a code of its own when it gets none")
			}
			m := newManager(t)
			n := m.node(nil)
			n.Start()
			must(t, n.Put("foo", "bar").Expect(http.StatusCreated))
			n.Crashes = true
			crash(t, n)
			if code := n.AwaitExit(patience); code != -1 {
				t.Errorf("got exit code %d, want an end by a signal", code)
			}
			if n.DumpedCore() {
				t.Error("there is a core dump, with the secret of the cluster in it")
			}
			if !strings.Contains(n.Log(), "\ngoroutine ") {
				t.Errorf("the log does not tell what it did:\n%s", n.Log())
			}
		})
	}
}

// allowCoreFiles makes the kernel write core files for processes that this one starts, if that is
// allowed.
func allowCoreFiles(t *testing.T) {
	t.Helper()
	var limit unix.Rlimit
	must(t, unix.Getrlimit(unix.RLIMIT_CORE, &limit))
	before := limit
	limit.Cur = limit.Max
	must(t, unix.Setrlimit(unix.RLIMIT_CORE, &limit))
	t.Cleanup(func() { must(t, unix.Setrlimit(unix.RLIMIT_CORE, &before)) })
}
