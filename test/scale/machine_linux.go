package scale

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/bench/proc"
	"github.com/protocol7/snakes/test/support/cluster"
)

// runningPIDs returns the process ids of all running nodes.
func runningPIDs(w *watch) []int {
	var all []int
	for _, n := range w.nodes {
		if n.Running() {
			all = append(all, n.PID())
		}
	}
	return all
}

func sumUsage(t testing.TB, w *watch) proc.Usage {
	t.Helper()
	u, err := proc.Sum(runningPIDs(w))
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// sumCPUTime returns the CPU time that the nodes have used.
func sumCPUTime(t testing.TB, w *watch) time.Duration { return sumUsage(t, w).CPU }

// measureIdle returns the resource usage of an average node during d. Packets are counted for the
// network namespace of this process.
func measureIdle(t testing.TB, w *watch, d time.Duration) idle {
	t.Helper()
	usedBefore := sumUsage(t, w)
	sentBefore := readSent(t)
	time.Sleep(d)
	used := sumUsage(t, w)
	sent := readSent(t)
	nodes := float64(len(runningPIDs(w)))
	rate := func(before, after uint64) float64 { return float64(after-before) / nodes / d.Seconds() }
	return idle{
		CPU: (used.CPU - usedBefore.CPU).Seconds() / nodes / d.Seconds(), RSS: float64(used.RSS) / nodes,
		Packets: rate(sentBefore.packets, sent.packets), Bytes: rate(sentBefore.bytes, sent.bytes),
		Datagrams: rate(sentBefore.datagrams, sent.datagrams), Segments: rate(sentBefore.segments, sent.segments),
	}
}

// sent has counters of the loopback device, and of UDP and TCP.
type sent struct{ packets, bytes, datagrams, segments uint64 }

func readSent(t testing.TB) sent {
	t.Helper()
	device, err := os.ReadFile("/proc/self/net/dev")
	if err != nil {
		t.Fatal(err)
	}
	protocols, err := os.ReadFile("/proc/self/net/snmp")
	if err != nil {
		t.Fatal(err)
	}
	s, err := parseSent(device, protocols)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// parseSent reads /proc/net/dev and /proc/net/snmp, proc(5).
func parseSent(device, protocols []byte) (sent, error) {
	var s sent
	for line := range bytes.Lines(device) {
		name, rest, found := strings.Cut(string(line), ":")
		fields := strings.Fields(rest)
		if !found || strings.TrimSpace(name) != "lo" {
			continue
		}
		if len(fields) < 10 {
			return s, fmt.Errorf("counters of lo: %d fields", len(fields))
		}
		var err error
		s.bytes, err = strconv.ParseUint(fields[8], 10, 64)
		if err == nil {
			s.packets, err = strconv.ParseUint(fields[9], 10, 64)
		}
		if err != nil {
			return s, fmt.Errorf("counters of lo: %w", err)
		}
	}
	var err error
	s.datagrams, err = readCounter(protocols, "Udp:", "OutDatagrams")
	if err != nil {
		return s, err
	}
	s.segments, err = readCounter(protocols, "Tcp:", "OutSegs")
	return s, err
}

// readCounter returns a counter of /proc/net/snmp, which has a line of names and a line of numbers
// for each protocol.
func readCounter(text []byte, protocol, name string) (uint64, error) {
	var names []string
	for line := range bytes.Lines(text) {
		fields := strings.Fields(string(line))
		if len(fields) == 0 || fields[0] != protocol {
			continue
		}
		if names == nil {
			names = fields
			continue
		}
		for i, n := range names {
			if n == name && i < len(fields) {
				return strconv.ParseUint(fields[i], 10, 64)
			}
		}
	}
	return 0, fmt.Errorf("%s%s is missing", protocol, name)
}

// takeProcessors starts a high-priority busy loop for each core. The loops run until stop is
// called.
func takeProcessors(t testing.TB) (stop func()) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// The kernel kills the processes when the thread that started them exits.
	runtime.LockOSThread()
	var all []*exec.Cmd
	for range runtime.NumCPU() {
		cmd := exec.Command(self)
		cmd.Env = append(os.Environ(), program+"=spin")
		cmd.Stderr = os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		all = append(all, cmd)
	}
	return func() {
		for _, cmd := range all {
			_ = cmd.Process.Kill() // the check below detects an earlier exit
			_ = cmd.Wait()
			if !cmd.ProcessState.Sys().(syscall.WaitStatus).Signaled() {
				t.Errorf("a busy loop exited early: %v", cmd.ProcessState)
			}
		}
		runtime.UnlockOSThread()
	}
}

// becomeSpinner loops forever at a priority that gives it 70 times the CPU share of a node.
func becomeSpinner() error {
	runtime.LockOSThread()
	if err := unix.Setpriority(unix.PRIO_PROCESS, 0, -19); err != nil {
		return fmt.Errorf("raise the priority: %w", err)
	}
	for i := 0; ; i++ { // nothing else to do
	}
}

// runInOwnNetwork runs a plan in a process with its own network, so that only packets of its nodes
// are counted.
func runInOwnNetwork(t *testing.T, p plan, binary string) round {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	result := t.TempDir() + "/round.json"
	cmd := exec.Command(self, "-test.run=^TestRoundApart$", "-test.v", "-test.timeout=20m",
		"-plan="+toJSON(t, p), "-result="+result, "-binary="+binary)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%+v: %v\n%s", p, err, out[:min(len(out), 5000)])
	}
	var r round
	fromJSON(t, result, &r)
	return r
}

// requireNetwork skips the test if a process cannot have its own network.
func requireNetwork(t *testing.T) {
	t.Helper()
	cluster.NeedPrograms(t, "ip")
	cmd := exec.Command("true")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if err := cmd.Run(); err != nil {
		cluster.SkipMissing(t, "network namespaces (they need root): %v", err)
	}
}

// raiseLoopback enables the loopback device of a new network namespace.
func raiseLoopback(t *testing.T) {
	t.Helper()
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
