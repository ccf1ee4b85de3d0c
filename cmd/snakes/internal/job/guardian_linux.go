package job

import (
	"encoding/binary"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// A guardian is started as "snakes-guardian PARENT SOCKET PATH ARG...". It writes up to three numbers to the socket:
//
//  1. The error number of the start of the command, or 0.
//  2. The wait status of the command.
//  3. A 0, when all orphans have exited too. The guardian then exits.
//
// Its parent writes nothing, so a read returns only when the parent has died.
const guardianName = "snakes-guardian"

const (
	selfPath = "/proc/self/exe"
	// minSocket is the lowest descriptor for the guardian's socket. Cmd.ExtraFiles would put the socket at 3, where
	// the command may expect a file of the caller. The start of a process overwrites other low descriptors.
	minSocket = 100
	// killedStatus is the wait status of a command that has died with its guardian.
	killedStatus = syscall.WaitStatus(syscall.SIGKILL)
)

// guardian is the parent's handle of a guardian process.
type guardian struct {
	pid    int
	cmd    *exec.Cmd
	socket *os.File
}

// startGuardian starts a guardian that runs cmd. No other process may be started concurrently, because it would
// inherit the socket.
func startGuardian(cmd *exec.Cmd) (guardian, error) {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return guardian{}, os.NewSyscallError("socketpair", err)
	}
	defer syscall.Close(ends[1])
	inherited, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(ends[1]), syscall.F_DUPFD, minSocket)
	if errno != 0 {
		return guardian{}, errors.Join(os.NewSyscallError("fcntl", errno), syscall.Close(ends[0]))
	}
	defer syscall.Close(int(inherited))
	own := []string{guardianName, strconv.Itoa(os.Getpid()), strconv.Itoa(int(inherited)), cmd.Path}
	cmd.Args = append(own, cmd.Args...)
	cmd.Path = selfPath
	if err := cmd.Start(); err != nil {
		return guardian{}, errors.Join(err, syscall.Close(ends[0]))
	}
	return guardian{cmd.Process.Pid, cmd, os.NewFile(uintptr(ends[0]), "guardian")}, nil
}

// receive waits for the next number. It returns false if the guardian has died.
func (g guardian) receive() (n uint32, isAlive bool) {
	err := binary.Read(g.socket, binary.NativeEndian, &n)
	return n, err == nil
}

// dismiss stops the guardian, and leaves the remaining orphans running.
func (g guardian) dismiss() {
	_ = g.cmd.Process.Kill() // it may have exited
	_ = g.cmd.Wait()         // for the pipes of the command; reapChildren may have taken the status
	_ = g.cmd.Process.Release()
	_ = g.socket.Close()
}

func init() {
	if len(os.Args) > 4 && os.Args[0] == guardianName {
		parent, _ := strconv.Atoi(os.Args[1])
		socket, _ := strconv.Atoi(os.Args[2])
		syscall.CloseOnExec(socket)
		guard(parent, os.NewFile(uintptr(socket), "parent"), os.Args[3], os.Args[4:])
		syscall.Exit(0)
	}
}

// guard is the main function of a guardian. It must run on the main thread, as initializers do, because the command
// is killed when the thread that has started it exits.
func guard(parent int, socket *os.File, path string, args []string) {
	send := func(n uint32) { _ = binary.Write(socket, binary.NativeEndian, n) } // the parent may have died
	// The process is named "exe" otherwise. With "snakes" in the name, 'pkill -9 snakes' would kill both processes.
	_ = os.WriteFile("/proc/self/comm", []byte("guardian"), 0)
	_ = becomeSubreaper() // it has succeeded in the parent
	relayStopSignals(parent)
	command, err := syscall.ForkExec(path, args, &syscall.ProcAttr{
		Env: os.Environ(), Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL},
	})
	// The command has to start in the caller's session. A new process group in that session would not do for the
	// guardian, because the kernel would take it for a shell that can resume the caller's group after Ctrl-Z.
	_, _ = syscall.Setsid() // fails only in the leader of a group
	errno, _ := errors.AsType[syscall.Errno](err)
	send(uint32(errno))
	go killAfterParent(socket)
	for {
		var status syscall.WaitStatus
		switch pid, err := syscall.Wait4(-1, &status, 0, nil); {
		case err == syscall.ECHILD:
			send(0)
			return
		case pid == command:
			command = 0 // an orphan may get the same PID
			send(uint32(status))
		}
	}
}

// relayStopSignals passes signals on to the parent, for which a command may take its own parent process.
func relayStopSignals(parent int) {
	signals := make(chan os.Signal, 8)
	for _, s := range []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGHUP} {
		if !signal.Ignored(s) { // as under nohup; the command must inherit that
			signal.Notify(signals, s)
		}
	}
	go func() {
		for s := range signals {
			if os.Getppid() == parent {
				_ = syscall.Kill(parent, s.(syscall.Signal)) // it may have just died
			}
		}
	}()
}

// killAfterParent waits until the parent has died, and then kills all descendants. It never returns.
func killAfterParent(socket *os.File) {
	_, _ = socket.Read(make([]byte, 1))
	self := os.Getpid()
	for pause := time.Millisecond; ; pause = min(2*pause, time.Second) {
		sweep(func(p process) bool { return p.parent == self }, syscall.SIGKILL, nil)
		time.Sleep(pause)
	}
}
