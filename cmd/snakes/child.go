package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"
)

// Conventional shell exit codes for a command that cannot be run or is killed by a signal.
const (
	exitCannotRun = 126
	exitNotFound  = 127
	exitSignal    = 128 // plus the number of the signal
)

// childGraceTime is the longest delay between SIGTERM and SIGKILL.
const childGraceTime = 10 * time.Second

// child is a command that lock or watch has started.
type child struct {
	send func(os.Signal)
	done chan error // receives the result of cmd.Wait
}

// startChild starts cmd, see configureChild. If that fails, it prints the error and returns a
// *silentExit.
func (r *remoteCommands) startChild(cmd *exec.Cmd, ownGroup bool) (*child, error) {
	c := &child{send: configureChild(cmd, ownGroup), done: make(chan error, 1)}
	started := make(chan error)
	go func() {
		// On Linux, the child is killed when the thread that started it exits.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			c.done <- cmd.Wait()
		}
	}()
	err := <-started
	if err == nil {
		return c, nil
	}
	fmt.Fprintln(r.stderr, "snakes:", err)
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return nil, &silentExit{exitNotFound}
	}
	return nil, &silentExit{exitCannotRun}
}

// terminate sends SIGTERM, and SIGKILL after grace unless the caller stops the timer before.
func (c *child) terminate(grace time.Duration) *time.Timer {
	c.send(syscall.SIGTERM)
	return time.AfterFunc(grace, func() { c.send(os.Kill) })
}

// exitOfChild converts the result of cmd.Wait to a *silentExit with the exit code that a shell
// would return. It returns nil and other errors unchanged.
func exitOfChild(err error) error {
	e, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		return err
	}
	if status, ok := e.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return &silentExit{exitSignal + int(status.Signal())}
	}
	return &silentExit{e.ExitCode()}
}

// extraStopSignals returns the signals, besides SIGINT and SIGTERM, that stop a command that has a
// child process.
func extraStopSignals() []os.Signal {
	if signal.Ignored(syscall.SIGHUP) { // by nohup; signal.Notify would undo that
		return []os.Signal{syscall.SIGQUIT}
	}
	return []os.Signal{syscall.SIGQUIT, syscall.SIGHUP}
}
