package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// recorder is a testing.TB that records failures instead of reporting them. Its cleanups run when
// fails returns.
type recorder struct {
	testing.TB
	mu       sync.Mutex // guards messages
	messages []string
	cleanups []func()
}

func (r *recorder) Helper()          {}
func (r *recorder) Cleanup(f func()) { r.cleanups = append(r.cleanups, f) }

func (r *recorder) record(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages = append(r.messages, text)
}

func (r *recorder) Failed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.messages) > 0
}

func (r *recorder) Logf(format string, args ...any) {
	if r.Failed() {
		r.record(fmt.Sprintf(format, args...))
	}
}
func (r *recorder) Errorf(format string, args ...any) { r.record(fmt.Sprintf(format, args...)) }
func (r *recorder) Fatal(args ...any)                 { r.record(fmt.Sprint(args...)); runtime.Goexit() }

func (r *recorder) Fatalf(format string, args ...any) {
	r.record(fmt.Sprintf(format, args...))
	runtime.Goexit()
}

// fails runs story as a separate test and returns its failure messages, or "" if it passed.
func fails(t *testing.T, story func(testing.TB)) string {
	t.Helper()
	r := &recorder{TB: t}
	var wg sync.WaitGroup
	wg.Go(func() {
		defer func() {
			for _, f := range slices.Backward(r.cleanups) {
				f()
			}
		}()
		story(r)
	})
	wg.Wait()
	return strings.Join(r.messages, "\n")
}

func TestClusterStartsAndSeesItself(t *testing.T) {
	t.Parallel()
	c := fakeCluster(t, 3, Loopback, "good")
	c.Start()
	Must(t, c.Node(0).Put("foo", "some value").Expect(201, ""))
	Must(t, c.Node(0).Get("foo").Expect(200, "some value"))
	if got := c.Node(0).Get("foo").Expect(200, "other"); got == nil {
		t.Error("Expect took another body for the wanted one")
	}
	if _, err := c.Node(0).Get("nope").ExpectProblem(404, "not-found"); err != nil {
		t.Error(err)
	}
	if _, err := c.Node(0).Get("nope").ExpectProblem(404, "quorum"); err == nil {
		t.Error("ExpectProblem took another code for the wanted one")
	}
	Must(t, c.Node(0).SendRaw("GET /foo HTTP/1.1\nHost: x\n\n").Expect(200, "some value"))
	Must(t, c.Node(1).Put("foo", "some value").Expect(201))
	Must(t, c.Node(2).Put("foo", "some value").Expect(201))
	c.AwaitConverged(time.Second)
}

func TestFailuresOfNodesFailTheTest(t *testing.T) {
	t.Parallel()
	stories := []struct {
		name  string
		story func(testing.TB)
		want  string
	}{
		{"no failure", func(t testing.TB) { fakeCluster(t, 1, Loopback, "good").Start() }, ""},
		{"exit at startup", func(t testing.TB) {
			fakeCluster(t, 1, Loopback, "exits").Node(0).Start()
		}, "code 1 before its first response"},
		{"the log is shown", func(t testing.TB) {
			fakeCluster(t, 1, Loopback, "exits").Node(0).Start()
		}, "exit by request"},
		{"unexpected exit", func(t testing.TB) {
			n := fakeCluster(t, 1, Loopback, "good").Node(0)
			n.Start()
			Must(t, terminate(n.lastStarted().cmd.Process))
			<-n.lastStarted().exited
		}, "exited unexpectedly with code 0"},
		{"failed shutdown", func(t testing.TB) {
			n := fakeCluster(t, 1, Loopback, "dies badly").Node(0)
			n.Start()
			n.Stop()
		}, "code 1 after SIGINT, want 0"},
		{"expected exit", func(t testing.TB) {
			n := fakeCluster(t, 1, Loopback, "exits").Node(0)
			n.Launch()
			if got := n.AwaitExit(time.Minute); got != 1 {
				t.Errorf("exit code %d, want 1", got)
			}
		}, ""},
		{"data race", func(t testing.TB) { fakeCluster(t, 1, Loopback, "races").Node(0).Start() }, `contains "WARNING: DATA RACE"`},
		{"state never comes", func(t testing.TB) {
			c := fakeCluster(t, 1, Loopback, "good")
			c.Await(10*time.Millisecond, "miracle", func() error { return errors.New("not yet") })
		}, `timed out after`},
		{"state does not last", func(t testing.TB) {
			c := fakeCluster(t, 0, Loopback, "good")
			c.Throughout(time.Second, "peace", func() error { return errors.New("over") })
		}, `"peace" lasted only`},
		{"digests differ", func(t testing.TB) {
			c := fakeCluster(t, 2, Loopback, "good")
			c.Start()
			Must(t, c.Node(0).Put("foo", "x").Expect(201))
			c.AwaitConverged(10 * time.Millisecond)
		}, "1 keys"},
	}
	for _, s := range stories {
		t.Run(s.name, func(t *testing.T) {
			got := fails(t, s.story)
			if s.want == "" && got != "" || !strings.Contains(got, s.want) {
				t.Errorf("the test reported %q, want %q", got, s.want)
			}
		})
	}
}

func TestNoProcessOutlivesItsTest(t *testing.T) {
	t.Parallel()
	var pids []int
	fails(t, func(t testing.TB) {
		c := fakeCluster(t, 2, Loopback, "good")
		c.Start()
		for _, n := range c.Nodes() {
			pids = append(pids, n.PID())
		}
		c.Node(1).Freeze()
		t.Fatal("the story breaks off here")
	})
	if len(pids) != 2 {
		t.Fatalf("got %d processes, want 2", len(pids))
	}
	for _, pid := range pids {
		if exists(pid) {
			t.Errorf("process %d exists after its test", pid)
		}
	}
}

// TestNoProcessOutlivesACrashedTest runs TestHelperStartsNodeAndHangs in a separate process, and
// kills that process.
func TestNoProcessOutlivesACrashedTest(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux ends the children of a dead process")
	}
	self, err := os.Executable()
	Must(t, err)
	cmd := exec.Command(self, "-test.run=^TestHelperStartsNodeAndHangs$")
	cmd.Env = append(os.Environ(), "SNAKES_HANG=1")
	out, err := cmd.StdoutPipe()
	Must(t, err)
	Must(t, cmd.Start())
	var pid int
	_, scanErr := fmt.Fscanf(out, "node %d\n", &pid)
	Must(t, errors.Join(cmd.Process.Kill(), scanErr))
	if err := cmd.Wait(); err == nil {
		t.Fatal("the helper ended well, want killed")
	}
	Await(t, time.Minute, "end of the node", func() error {
		if exists(pid) {
			return fmt.Errorf("process %d exists", pid)
		}
		return nil
	})
}

// TestHelperStartsNodeAndHangs is a part of TestNoProcessOutlivesACrashedTest.
func TestHelperStartsNodeAndHangs(t *testing.T) {
	if os.Getenv("SNAKES_HANG") == "" {
		return
	}
	c := fakeCluster(t, 1, Loopback, "good")
	c.Start()
	fmt.Printf("node %d\n", c.Node(0).PID())
	select {}
}

func exists(pid int) bool {
	p, err := os.FindProcess(pid)
	return err == nil && p.Signal(syscall.Signal(0)) == nil
}

func TestMissingSkipsButNotInCI(t *testing.T) {
	for _, c := range []struct{ ci, want string }{{"", "skipped"}, {"true", "failed"}} {
		t.Setenv("CI", c.ci)
		got := "neither"
		r := &skipRecorder{TB: t}
		var wg sync.WaitGroup
		wg.Go(func() { SkipMissing(r, "no %s", "moon") })
		wg.Wait()
		if r.skipped {
			got = "skipped"
		} else if r.Failed() {
			got = "failed"
		}
		if got != c.want {
			t.Errorf("CI=%q: got %s, want %s", c.ci, got, c.want)
		}
	}
}

type skipRecorder struct {
	recorder
	skipped bool
}

func (r *skipRecorder) Skipf(string, ...any) { r.skipped = true; runtime.Goexit() }
