package job

import (
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// GraceTime is the longest delay between SIGTERM and SIGKILL.
const GraceTime = 10 * time.Second

// Job is a set of commands and their descendants. It is safe for concurrent use.
type Job struct {
	mu       sync.Mutex          // guards all fields, and keeps orphans from being reaped while their PIDs are in use
	commands map[int]*os.Process // the running commands, by PID
	spared   map[int]bool        // children of this process that do not belong to the job
	received map[int]os.Signal   // the last stop signal that each process has received

	isStopping, isKilled bool
}

// New returns the job of this process, which lasts until the process exits. An error means that the descendants of
// the commands cannot be tracked, but the job is still usable.
//
// From then on, a write to a closed standard output or error fails instead of killing the process. The commands do not
// inherit that.
func New() (*Job, error) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	j := &Job{commands: map[int]*os.Process{}, spared: map[int]bool{}, received: map[int]os.Signal{}}
	return j, j.adoptOrphans()
}

// Start starts cmd. The channel receives the result of cmd.Wait when the command is done.
func (j *Job) Start(cmd *exec.Cmd) (<-chan error, error) {
	started := make(chan error)
	done := make(chan error, 1)
	go func() {
		// On Linux, the command is killed when the thread that started it exits.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		j.mu.Lock()
		older := j.prepare(cmd)
		err := cmd.Start()
		if err == nil {
			j.commands[cmd.Process.Pid] = cmd.Process
		}
		j.mu.Unlock()
		started <- err
		if err == nil {
			err = cmd.Wait()
			j.finish(cmd, older)
			done <- err
		}
	}()
	return done, <-started
}

// Forward passes a stop signal that this process has received on to the job. The commands may ignore it.
func (j *Job) Forward(s os.Signal) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.isStopping = true
	j.signalAll(s, s == os.Interrupt || s == syscall.SIGQUIT)
}

// Terminate sends SIGTERM to the job, and SIGKILL after grace unless the caller stops the timer before.
func (j *Job) Terminate(grace time.Duration) *time.Timer {
	j.Forward(syscall.SIGTERM)
	return time.AfterFunc(grace, func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.isKilled = true
		j.signalAll(os.Kill, false)
	})
}
