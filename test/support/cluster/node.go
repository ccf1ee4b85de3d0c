package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Node is one node of a Cluster. Its exported fields configure its next process, and may be changed
// while it is not running. Methods that start or stop a process must be called from the test's
// goroutine.
type Node struct {
	Name string   // --name; empty leaves it out
	Host string   // IP address
	Port int      // --port
	Data string   // --data
	Args []string // added at every start
	Env  []string // overrides Options.Env
	// Binary is the executable. If it is empty, Options.Binary applies.
	Binary string
	// Hosts, unless empty, is a file that the next process sees as /etc/hosts. It may be rewritten
	// while the process runs. It requires Linux and root.
	Hosts string
	// BootID, unless empty, is a file that the next process sees as the kernel's boot ID. New content
	// simulates a reboot. It requires Linux and root.
	BootID string
	// Crashes allows a panic or fatal error in the node's log, for tests that crash it on purpose.
	Crashes bool

	cluster   *Cluster
	namespace *namespace // nil on loopback
	group     string     // the directory of its control group, empty if it has none
	client    *http.Client
	logPath   string

	mu      sync.Mutex // guards process
	process *process   // the current or last one; nil before the first start
}

// process is one run of a node.
type process struct {
	cmd          *exec.Cmd
	started      time.Time
	exitExpected bool          // the test expects it to exit; only used by the test's goroutine
	exited       chan struct{} // closed when the process has exited
	code         int           // exit code, -1 after a signal; valid once exited is closed
	dumped       bool          // the kernel wrote a core dump; valid once exited is closed
}

// String returns the name of the node, or its address if it has none.
func (n *Node) String() string {
	if n.Name != "" {
		return n.Name
	}
	return n.Addr()
}

// Addr returns the HOST:PORT for clients and for --join.
func (n *Node) Addr() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Port)) }

// NewPort gives the node another free port for its next start. It works only on Loopback.
func (n *Node) NewPort() {
	n.cluster.t.Helper()
	port, err := processPorts.allocate()
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	n.Port = port
}

// Launch starts the node's process without waiting for it. args are added to the command line of
// this process only.
func (n *Node) Launch(args ...string) {
	t := n.cluster.t
	t.Helper()
	if n.Running() {
		t.Fatalf("launch %s: it is running", n)
	}
	log, err := os.OpenFile(n.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatalf("launch %s: %v", n, err)
	}
	defer log.Close()
	line := append([]string{cmp.Or(n.Binary, n.cluster.options.Binary)}, n.commandLine(args)...)
	for target, file := range map[string]string{"/etc/hosts": n.Hosts, "/proc/sys/kernel/random/boot_id": n.BootID} {
		if file != "" {
			script := `mount --bind "$0" ` + target + ` && exec "$@"`
			line = append([]string{"unshare", "--mount", "sh", "-c", script, file}, line...)
		}
	}
	if n.group != "" {
		line = inControlGroup(n.group, line)
	}
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir = n.cluster.dir
	cmd.Env = append(cleanEnvironment(n.cluster.options.Env), n.Env...)
	cmd.Stdout = log
	cmd.Stderr = log
	killWithTest(cmd)

	p := &process{cmd: cmd, started: time.Now(), exited: make(chan struct{})}
	if err := runOnStarter(func() error { return n.namespace.do(cmd.Start) }); err != nil {
		t.Fatalf("launch %s: %v", n, err)
	}
	go func() {
		// The error only repeats the exit code. The output goes directly to a file, so no copy can
		// fail.
		_ = cmd.Wait()
		p.code = cmd.ProcessState.ExitCode()
		status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus)
		p.dumped = ok && status.CoreDump()
		close(p.exited)
	}()
	n.mu.Lock()
	n.process = p
	n.mu.Unlock()
}

// Exec runs a program in the node's network namespace and returns its output. SNAKES_SERVER is set,
// so snakes commands connect to this node. It is safe for concurrent use.
func (n *Node) Exec(program string, args ...string) (string, error) {
	return n.execFor("127.0.0.1:"+strconv.Itoa(n.Port), program, args)
}

// execFor is Exec with the given address of the node.
func (n *Node) execFor(server, program string, args []string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Dir = n.cluster.dir
	cmd.Env = cleanEnvironment([]string{"SNAKES_SERVER=" + server})
	if n.cluster.options.Password {
		cmd.Env = append(cmd.Env, "SNAKES_TOKEN="+adminToken)
	}
	if n.cluster.options.Protected {
		cmd.Env = append(cmd.Env, "SNAKES_SERVER=https://"+n.Addr(), "SNAKES_TOKEN="+adminToken,
			"SNAKES_CACERT="+filepath.Join(n.cluster.dir, "SNAKES_TLS_CERT"))
	}
	var out strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &out
	err := n.namespace.do(cmd.Run)
	if err != nil {
		err = fmt.Errorf("%s on the machine of %s: %w: %s",
			strings.Join(cmd.Args, " "), n, err, strings.TrimSpace(out.String()))
	}
	return out.String(), err
}

// Snakes runs a command of the CLI against this node, like Exec. It also works if the node listens only on its own
// address.
func (n *Node) Snakes(t testing.TB, args ...string) (string, error) {
	t.Helper()
	if !n.cluster.options.Secret {
		return n.execFor(n.Addr(), Binary(t), args)
	}
	return n.Exec(Binary(t), args...)
}

// MustSnakes is like Snakes, but fails the test if the command fails.
func (n *Node) MustSnakes(t testing.TB, args ...string) string {
	t.Helper()
	output, err := n.Snakes(t, args...)
	if err != nil {
		t.Fatalf("%.2000v", err)
	}
	return output
}

func (n *Node) commandLine(more []string) []string {
	o := n.cluster.options
	line := []string{"--port", strconv.Itoa(n.Port), "--data", n.Data, "--cluster", o.ClusterName}
	if n.Name != "" {
		line = append(line, "--name", n.Name)
	}
	switch {
	case o.Secret && o.Password:
		line = append(line, "--secret-file", n.cluster.secretFile())
	case o.Secret:
		line = append(line, "--secret-file", n.cluster.secretFile(), "--open-to-clients")
	case o.Network != Loopback:
		line = append(line, "--bind", n.Host, "--insecure")
	}
	line = append(line, o.Args...)
	line = append(line, n.Args...)
	return append(line, more...)
}

// cleanEnvironment returns the test's environment without the SNAKES_ variables, followed by more.
func cleanEnvironment(more []string) []string {
	var env []string
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "SNAKES_") {
			env = append(env, e)
		}
	}
	return append(env, more...)
}

// Start is Launch followed by AwaitResponse, and returns the startup time.
func (n *Node) Start(args ...string) time.Duration {
	n.cluster.t.Helper()
	n.Launch(args...)
	return n.AwaitResponse(startDeadline)
}

// AwaitResponse waits until the process responds to an HTTP request with any status, and returns the
// time since its start. It fails the test if the process exits first, or takes longer than d.
func (n *Node) AwaitResponse(d time.Duration) time.Duration {
	t := n.cluster.t
	t.Helper()
	p := n.lastStarted()
	for {
		r := n.Do(http.MethodGet, "/-/healthy", "")
		since := time.Since(p.started)
		switch {
		case r.Err == nil:
			return since
		case p.hasExited():
			p.exitExpected = true // reported here
			t.Fatalf("%s exited with code %d before its first response", n, p.code)
		case since > d:
			t.Fatalf("%s has not responded %v after its start: %v", n, since.Round(time.Millisecond), r.Err)
		}
		time.Sleep(2 * time.Millisecond)
	}
}

// Kill sends SIGKILL and waits until the process has exited. The process must be running.
func (n *Node) Kill() {
	n.cluster.t.Helper()
	p := n.requireRunning("kill")
	if err := p.kill(); err != nil {
		n.cluster.t.Fatalf("kill %s: %v", n, err)
	}
}

// KillIfRunning is like Kill, but the process may already have exited.
func (n *Node) KillIfRunning() {
	n.cluster.t.Helper()
	if err := n.lastStarted().kill(); err != nil {
		n.cluster.t.Fatalf("kill %s: %v", n, err)
	}
}

// Stop shuts the node down gracefully, and fails the test if the exit code is not 0. It sends SIGINT,
// because after SIGTERM the node would wait for a test that polls /-/ready as for a load balancer.
func (n *Node) Stop() {
	n.cluster.t.Helper()
	p := n.requireRunning("stop")
	p.exitExpected = true
	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		n.cluster.t.Fatalf("stop %s: %v", n, err)
	}
	if code := n.AwaitExit(time.Minute); code != 0 {
		n.cluster.t.Fatalf("%s exited with code %d after SIGINT, want 0", n, code)
	}
}

// Terminate sends SIGTERM without waiting for the process to exit.
func (n *Node) Terminate() {
	n.cluster.t.Helper()
	p := n.requireRunning("terminate")
	p.exitExpected = true
	if err := terminate(p.cmd.Process); err != nil {
		n.cluster.t.Fatalf("terminate %s: %v", n, err)
	}
}

// AwaitExit waits until the process exits and returns its exit code, or -1 after a signal. It fails
// the test after d.
func (n *Node) AwaitExit(d time.Duration) int {
	n.cluster.t.Helper()
	p := n.lastStarted()
	p.exitExpected = true
	select {
	case <-p.exited:
		return p.code
	case <-time.After(d):
		n.cluster.t.Fatalf("%s has not exited after %v", n, d)
		return -1
	}
}

// DumpedCore reports whether the last process has exited with a core dump.
func (n *Node) DumpedCore() bool {
	n.cluster.t.Helper()
	p := n.lastStarted()
	return p.hasExited() && p.dumped
}

// Restart stops the node and starts it again, with the same address, data and arguments.
func (n *Node) Restart() {
	n.cluster.t.Helper()
	n.Stop()
	n.Start()
}

// Freeze suspends the process with SIGSTOP. Its connections stay open, but it does not respond.
func (n *Node) Freeze() {
	n.cluster.t.Helper()
	p := n.requireRunning("freeze").cmd.Process
	err := freeze(p)
	if err == nil {
		err = awaitFrozen(p)
	}
	if err != nil {
		n.cluster.t.Fatalf("freeze %s: %v", n, err)
	}
}

// Thaw resumes a frozen process.
func (n *Node) Thaw() {
	n.cluster.t.Helper()
	if err := thaw(n.requireRunning("thaw").cmd.Process); err != nil {
		n.cluster.t.Fatalf("thaw %s: %v", n, err)
	}
}

// HangUp sends SIGHUP, which makes a node reload its secret file. It does not wait for the reload.
func (n *Node) HangUp() {
	n.cluster.t.Helper()
	if err := signalHangup(n.requireRunning("hang up").cmd.Process); err != nil {
		n.cluster.t.Fatalf("hang up %s: %v", n, err)
	}
}

// Wipe removes the data directory of a stopped node, as if its disk had been replaced.
func (n *Node) Wipe() {
	n.cluster.t.Helper()
	if n.Running() {
		n.cluster.t.Fatalf("wipe %s: it is running", n)
	}
	if err := os.RemoveAll(n.Data); err != nil {
		n.cluster.t.Fatalf("wipe %s: %v", n, err)
	}
}

// CopyData copies the data directory of a stopped node, like a disk snapshot, and returns the path
// of the copy. The copy is removed at the end of the test.
func (n *Node) CopyData() string {
	t := n.cluster.t
	t.Helper()
	if n.Running() {
		t.Fatalf("copy the data of %s: it is running", n)
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(n.Data)); err != nil {
		t.Fatalf("copy the data of %s: %v", n, err)
	}
	return dir
}

// RestoreData replaces the data directory of a stopped node with a copy from CopyData, as if an old
// snapshot were restored. The copy can be used again.
func (n *Node) RestoreData(dir string) {
	n.cluster.t.Helper()
	n.Wipe()
	if err := os.CopyFS(n.Data, os.DirFS(dir)); err != nil {
		n.cluster.t.Fatalf("restore the data of %s: %v", n, err)
	}
}

// Running reports whether the process of the node exists, frozen or not.
func (n *Node) Running() bool {
	p := n.lastProcess()
	return p != nil && !p.hasExited()
}

// PID returns the id of the current or last process, 0 before the first start.
func (n *Node) PID() int {
	p := n.lastProcess()
	if p == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// Log returns the standard output and standard error of all processes of the node so far.
func (n *Node) Log() string {
	data, err := os.ReadFile(n.logPath)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Sprintf("(%v)", err)
	}
	return string(data)
}

// LogFrom returns Log without its first offset bytes, for tests that read it repeatedly. It is safe
// for concurrent use.
func (n *Node) LogFrom(offset int64) (string, error) {
	file, err := os.Open(n.logPath)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil // it has not been started
	}
	if err != nil {
		return "", err
	}
	defer file.Close()
	data, err := io.ReadAll(io.NewSectionReader(file, offset, math.MaxInt64-offset))
	return string(data), err
}

func (n *Node) lastProcess() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

// lastStarted returns the last process, whether it runs or not. It fails the test if there is none.
func (n *Node) lastStarted() *process {
	n.cluster.t.Helper()
	p := n.lastProcess()
	if p == nil {
		n.cluster.t.Fatalf("%s has not been started", n)
	}
	return p
}

// requireRunning returns the running process. It fails the test if there is none.
func (n *Node) requireRunning(purpose string) *process {
	n.cluster.t.Helper()
	p := n.lastStarted()
	if p.hasExited() {
		n.cluster.t.Fatalf("%s %s: it has exited with code %d", purpose, n, p.code)
	}
	return p
}

// killAtCleanup kills the process if it is running. It returns an error if the process has exited
// unexpectedly.
func (n *Node) killAtCleanup() error {
	p := n.lastProcess()
	if p == nil {
		return nil
	}
	if p.hasExited() {
		if !p.exitExpected {
			return fmt.Errorf("it had exited unexpectedly with code %d", p.code)
		}
		return nil
	}
	return p.kill()
}

func (n *Node) describeState() string {
	p := n.lastProcess()
	if p == nil {
		return "never started"
	}
	if p.hasExited() {
		return fmt.Sprintf("%s, exited with code %d", n.Addr(), p.code)
	}
	return n.Addr() + ", running"
}

func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// kill kills the process and waits for it. It also succeeds if the process has already exited.
func (p *process) kill() error {
	p.exitExpected = true
	if err := p.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-p.exited
	return nil
}
