package job

import (
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// GraceTime is the longest delay between SIGTERM and SIGKILL.
const GraceTime = 10 * time.Second

// Job is a set of commands and their descendants. It is safe for concurrent use.
type Job struct{ runner runner }

// runner is a *tree on Linux, and a *direct elsewhere or without /proc.
type runner interface {
	// start starts cmd. wait returns its result when it is done.
	start(cmd *exec.Cmd) (wait func() error, err error)
	forward(s os.Signal)
	kill()
}

// ExitError is the result of a command that has failed. Its value is the exit code that a shell would report.
type ExitError int

// Error implements error.
func (e ExitError) Error() string { return "exit code " + strconv.Itoa(int(e)) }

func resultOf(status syscall.WaitStatus) error {
	switch {
	case status.Signaled():
		return ExitError(128 + int(status.Signal()))
	case status.ExitStatus() != 0:
		return ExitError(status.ExitStatus())
	}
	return nil
}

// New returns the job of this process, which lasts until the process exits. hasTerminal is whether standard input is
// a terminal. An error means that the descendants of the commands cannot be tracked, but the job is still usable.
//
// From then on, a write to a closed standard output or error fails instead of killing the process. The commands do not
// inherit that.
func New(hasTerminal bool) (*Job, error) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	r, err := newTree()
	if r == nil {
		r = &direct{hasTerminal: hasTerminal}
	}
	return &Job{r}, err
}

// Start starts cmd, which it may modify. When the command is done, the channel receives nil, an ExitError, or another
// error of cmd.Wait.
func (j *Job) Start(cmd *exec.Cmd) (<-chan error, error) {
	wait, err := j.runner.start(cmd)
	if err != nil {
		return nil, err
	}
	done := make(chan error, 1)
	go func() { done <- wait() }()
	return done, nil
}

// Forward passes a stop signal that this process has received on to the job. The commands may ignore it.
func (j *Job) Forward(s os.Signal) { j.runner.forward(s) }

// Terminate sends SIGTERM to the job, and SIGKILL after grace unless the caller stops the timer before.
func (j *Job) Terminate(grace time.Duration) *time.Timer {
	defer j.Forward(syscall.SIGTERM) // after the timer has started
	return time.AfterFunc(grace, j.runner.kill)
}

// isKeyboardSignal reports whether a terminal sends s to its whole foreground process group. Such a signal must not
// be repeated, because many programs abort their graceful shutdown on a second one.
func isKeyboardSignal(s os.Signal) bool { return s == os.Interrupt || s == syscall.SIGQUIT }
