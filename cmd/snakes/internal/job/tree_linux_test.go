//go:build e2e

package job

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

const patience = 30 * time.Second

var processJob = sync.OnceValues(func() (*Job, error) { return New(false) })

// newJob resets the only job of the test process.
func newJob(t *testing.T) *Job {
	cluster.NeedPrograms(t, "setsid")
	j, err := processJob()
	cluster.Must(t, err)
	r := j.runner.(*tree)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isStopping = false
	r.isKilled.Store(false)
	return j
}

// script is a running shell script that has started a program.
type script struct {
	done    <-chan error
	input   io.Closer // the program exits when this is closed
	program int
}

// startScript runs a script, in which $PROGRAM executes setup and then waits for the end of its input.
func startScript(t *testing.T, j *Job, text, setup string) script {
	stdin, input, err := os.Pipe()
	cluster.Must(t, err)
	output, stdout, err := os.Pipe()
	cluster.Must(t, err)
	t.Cleanup(func() { _, _ = input.Close(), output.Close() })
	cmd := exec.Command("sh", "-c", text)
	cmd.Env = append(os.Environ(), "PROGRAM="+setup+"\necho $$; until cat <&3; do :; done")
	cmd.Stdout = stdout
	cmd.ExtraFiles = []*os.File{stdin}
	s := script{input: input}
	s.done, err = j.Start(cmd)
	cluster.Must(t, err)
	cluster.Must(t, stdin.Close())
	cluster.Must(t, stdout.Close())
	_, err = fmt.Fscanln(output, &s.program)
	cluster.Must(t, err)
	return s
}

func (s script) awaitDone(t *testing.T) {
	t.Helper()
	select {
	case <-s.done:
	case <-time.After(patience):
		t.Fatal("the command is not done")
	}
}

// exists is true for a zombie too.
func (s script) exists() bool { return syscall.Kill(s.program, 0) == nil }

var launchers = map[string]string{
	"child":         `sh -c "$PROGRAM"; true`,
	"another group": `timeout 100 sh -c "$PROGRAM"; true`,
	"new session":   `setsid -w sh -c "$PROGRAM"; true`,
	"daemon":        `(setsid env -i sh -c "$PROGRAM" &); cat <&3`,
}

func TestStoppedCommandIsDoneOnlyAfterItsDescendants(t *testing.T) {
	for name, text := range launchers {
		for ending, end := range map[string]func(*Job, script){
			"finishes":  func(_ *Job, s script) { _ = s.input.Close() },
			"is killed": func(j *Job, _ script) { j.Terminate(0) },
		} {
			t.Run(name+" "+ending, func(t *testing.T) {
				j := newJob(t)
				s := startScript(t, j, text, `trap "" TERM`)
				j.Forward(syscall.SIGTERM)
				select {
				case <-s.done:
					t.Fatal("the command is done while its program is running")
				case <-time.After(2 * pollInterval):
				}
				end(j, s)
				s.awaitDone(t)
				if s.exists() {
					t.Error("the program has outlived the command")
				}
			})
		}
	}
}

func TestOrphanThatIgnoresTheSignalIsTerminated(t *testing.T) {
	j := newJob(t)
	s := startScript(t, j, `sh -c "$PROGRAM" & wait`, `trap "" USR1`)
	j.Forward(syscall.SIGUSR1)
	s.awaitDone(t)
	if s.exists() {
		t.Error("the program has outlived the command")
	}
}

func TestOrphanOfAKilledCommandIsTerminated(t *testing.T) {
	s := startScript(t, newJob(t), `sh -c "$PROGRAM" & wait`, "")
	cluster.Must(t, syscall.Kill(readProcess(s.program).parent, syscall.SIGKILL))
	s.awaitDone(t)
	if s.exists() {
		t.Error("the program has outlived the command")
	}
}

func TestDaemonOfAFinishedCommandIsSparedAndReaped(t *testing.T) {
	j := newJob(t)
	earlier := startScript(t, j, launchers["daemon"], "")
	finished := startScript(t, j, `setsid sh -c "$PROGRAM" &`, "")
	finished.awaitDone(t)
	later := startScript(t, j, launchers["daemon"], "")
	j.Terminate(0)
	earlier.awaitDone(t)
	later.awaitDone(t)
	if earlier.exists() || !finished.exists() || later.exists() {
		t.Errorf("the daemons exist: %t, %t, %t; want only the second", earlier.exists(), finished.exists(), later.exists())
	}
	cluster.Must(t, finished.input.Close())
	cluster.Await(t, patience, "the daemon to be reaped", func() error {
		if finished.exists() {
			return fmt.Errorf("process %d exists", finished.program)
		}
		return nil
	})
}

func TestNextSignal(t *testing.T) {
	const hup, term, kill = syscall.SIGHUP, syscall.SIGTERM, syscall.SIGKILL
	for name, row := range map[string]struct {
		received          os.Signal
		ignored           syscall.Signal
		isDaemon          bool
		want, wantOverdue syscall.Signal
	}{
		"missed the signal":    {want: term, wantOverdue: term},
		"handles SIGINT":       {received: os.Interrupt, ignored: term},
		"handles SIGTERM":      {received: term, ignored: hup},
		"ignores SIGHUP":       {received: hup, ignored: hup, want: term, wantOverdue: term},
		"ignores SIGTERM":      {received: term, ignored: term, wantOverdue: kill},
		"daemon after SIGHUP":  {received: hup, isDaemon: true, want: term, wantOverdue: term},
		"daemon after SIGTERM": {received: term, isDaemon: true, wantOverdue: kill},
	} {
		p := process{ignored: 1 << row.ignored >> 1}
		got := nextSignal(p, row.received, row.isDaemon, false)
		overdue := nextSignal(p, row.received, row.isDaemon, true)
		if got != row.want || overdue != row.wantOverdue {
			t.Errorf("%s: got %d and then %d, want %d and then %d", name, got, overdue, row.want, row.wantOverdue)
		}
	}
}

func TestKilledGuardianEndsOnlyItsOwnCommand(t *testing.T) {
	j := newJob(t)
	finished := startScript(t, j, `setsid sh -c "$PROGRAM" &`, "")
	other := startScript(t, j, launchers["daemon"], "")
	finished.awaitDone(t)
	s := startScript(t, j, launchers["child"], "")
	command := readProcess(s.program).parent
	cluster.Must(t, syscall.Kill(readProcess(command).parent, syscall.SIGKILL))
	s.awaitDone(t)
	if s.exists() || !finished.exists() || !other.exists() {
		t.Errorf("the programs exist: %t, %t, %t; want all but the first", s.exists(), finished.exists(), other.exists())
	}
	cluster.Must(t, other.input.Close())
	other.awaitDone(t)
}

func TestSIGKILLDoesNotWaitForOtherSignals(t *testing.T) {
	j := newJob(t)
	s := startScript(t, j, launchers["child"], `trap "" TERM`)
	r := j.runner.(*tree)
	r.mu.Lock()
	var terminating sync.WaitGroup
	terminating.Go(func() { j.Terminate(0) })
	defer terminating.Wait()
	defer s.awaitDone(t)
	defer r.mu.Unlock()
	cluster.Await(t, patience, "the program to be killed", func() error {
		if s.exists() {
			return fmt.Errorf("process %d exists", s.program)
		}
		return nil
	})
}
