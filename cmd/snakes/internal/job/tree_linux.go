package job

import (
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// pollInterval is how often the orphans of a stopped command are checked.
const pollInterval = 50 * time.Millisecond

// tree is a runner that puts each command below a guardian, and signals all descendants.
type tree struct {
	guardians sync.Map // its keys are the PIDs of the guardians
	isKilled  atomic.Bool

	mu         sync.Mutex             // guards the fields below, and orders all signals but the SIGKILL of kill
	running    int                    // the number of commands
	spared     map[identity]bool      // children of this process that do not belong to the job
	received   map[identity]os.Signal // the last stop signal that each process has received
	isStopping bool
}

// newTree makes this process a subreaper, and starts to handle the signals of job control.
func newTree() (runner, error) {
	if _, err := os.Stat(selfPath); err != nil {
		return nil, err
	}
	if err := becomeSubreaper(); err != nil {
		return nil, err
	}
	t := &tree{spared: make(map[identity]bool), received: make(map[identity]os.Signal)}
	exits := make(chan os.Signal, 1)
	signal.Notify(exits, syscall.SIGCHLD)
	controls := make(chan os.Signal, 8)
	signal.Notify(controls, syscall.SIGTSTP, syscall.SIGCONT)
	go func() {
		for {
			select {
			case <-exits:
				reapChildren()
			case s := <-controls:
				t.suspendOrResume(s)
			}
		}
	}()
	return t, nil
}

func (t *tree) isGuardian(pid int) bool {
	_, found := t.guardians.Load(pid)
	return found
}

// isGuarded reports whether p is a command or an orphan.
func (t *tree) isGuarded(p process) bool { return t.isGuardian(p.parent) }

// suspendOrResume extends Ctrl-Z to the descendants in other process groups, as below su or timeout, which would
// otherwise keep working while nothing renews their lock.
func (t *tree) suspendOrResume(s os.Signal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch self := readProcess(os.Getpid()); {
	case s == syscall.SIGCONT:
		walk(t.isGuarded, func(p, _ process) { p.signal(s) })
	case self.group == self.session:
		// No shell could resume this process group, as under 'ssh -t', so the kernel discards Ctrl-Z for the commands.
	default:
		sweep(t.isGuarded, syscall.SIGSTOP, func(p process) bool {
			return self.isInForeground() && p.group == self.group && !p.ignores(s)
		})
		self.signal(syscall.SIGSTOP)
	}
}

// forward assumes that a keyboard signal comes from the terminal if this process is in the foreground.
func (t *tree) forward(s os.Signal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isStopping = true
	self := readProcess(os.Getpid())
	isFromTerminal := isKeyboardSignal(s) && self.isInForeground()
	walk(t.isGuarded, func(p, _ process) {
		if !isFromTerminal || p.group != self.group {
			p.signal(s)
		}
		t.noteSignal(p, s)
	})
}

// noteSignal records a stop signal, and resumes p in case it is suspended, so that it can act on the signal. The
// caller must hold t.mu.
func (t *tree) noteSignal(p process, s os.Signal) {
	t.received[p.identity] = s
	p.signal(syscall.SIGCONT)
}

func (t *tree) kill() {
	t.isKilled.Store(true)
	sweep(t.isGuarded, syscall.SIGKILL, nil)
}

func (t *tree) start(cmd *exec.Cmd) (wait func() error, err error) {
	path := cmd.Path
	g, err := t.addGuardian(cmd)
	if err != nil {
		return nil, err
	}
	if errno, _ := g.receive(); errno != 0 { // await handles the death of the guardian
		t.removeGuardian(g)
		return nil, &fs.PathError{Op: "run", Path: path, Err: syscall.Errno(errno)}
	}
	return func() error {
		defer t.removeGuardian(g)
		return resultOf(t.await(g))
	}, nil
}

func (t *tree) addGuardian(cmd *exec.Cmd) (guardian, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == 0 {
		clear(t.received)
		clear(t.spared)
		if reapChildren() {
			t.spareChildren(os.Getpid())
		}
	}
	g, err := startGuardian(cmd)
	if err == nil {
		t.running++
		t.guardians.Store(g.pid, nil)
	}
	return g, err
}

func (t *tree) removeGuardian(g guardian) {
	g.dismiss()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	t.guardians.Delete(g.pid)
}

// spareChildren adds the children of a process to t.spared. The caller must hold t.mu.
func (t *tree) spareChildren(parent int) {
	walk(func(p process) bool { return p.parent == parent }, func(_, child process) { t.spared[child.identity] = true })
}

// await returns the status of the command of g when that command is done.
func (t *tree) await(g guardian) syscall.WaitStatus {
	n, isAlive := g.receive()
	status := syscall.WaitStatus(n)
	if !isAlive {
		status = killedStatus
	}
	isEmpty := make(chan bool, 1) // false if the guardian has died before its orphans
	go func() {
		_, isAlive := g.receive()
		isEmpty <- isAlive
	}()
	for exit := time.Now(); ; {
		select {
		case isEmpty := <-isEmpty:
			for !isEmpty && t.killAbandoned(g.pid) {
				time.Sleep(pollInterval)
			}
			return status
		case <-time.After(pollInterval): // a signal to the group can stop the command before this process handles it
			if !t.handleOrphans(g.pid, status, time.Since(exit) > GraceTime) {
				return status
			}
		}
	}
}

// killAbandoned kills the descendants of a dead guardian, which this process adopts, and reports whether any must be
// awaited.
func (t *tree) killAbandoned(guardian int) (mustWait bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	self := readProcess(os.Getpid())
	// The socket closes before the kernel changes the parent of the children, and a walk may miss them meanwhile.
	mustWait = readProcess(guardian).parent == self.pid
	isAbandoned := func(p process) bool {
		return p.parent == guardian || p.parent == self.pid && !t.isGuardian(p.pid) && !t.spared[p.identity]
	}
	sweep(isAbandoned, syscall.SIGKILL, nil)
	walk(isAbandoned, func(_, orphan process) { mustWait = mustWait || isAwaited(orphan, self) })
	return mustWait
}

// isAwaited is false for a daemon of another user, which may never exit.
func isAwaited(orphan, self process) bool {
	return orphan.session == self.session || syscall.Kill(orphan.pid, 0) != syscall.EPERM
}

// handleOrphans spares the orphans of a command that has exited normally. Otherwise it sends the signals that are due
// to each orphan and its descendants, and reports whether any orphan must be awaited.
func (t *tree) handleOrphans(guardian int, status syscall.WaitStatus, isOverdue bool) (mustWait bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if status.Exited() && !t.isStopping {
		t.spareChildren(guardian)
		return false
	}
	self := readProcess(os.Getpid())
	due := make(map[int]syscall.Signal) // by orphan
	walk(func(p process) bool { return p.parent == guardian }, func(p, orphan process) {
		if p == orphan {
			mustWait = mustWait || isAwaited(p, self)
			due[p.pid] = nextSignal(p, t.received[p.identity], p.session != self.session, isOverdue)
		}
		switch s := due[orphan.pid]; {
		case s == syscall.SIGKILL || t.isKilled.Load():
			p.signal(syscall.SIGKILL)
		case s != 0 && t.received[p.identity] != s:
			p.signal(s)
			t.noteSignal(p, s)
		}
	})
	return mustWait || len(due) == 0 // a walk can miss a new orphan, so only the guardian knows that there is none
}

// nextSignal returns the signal for an orphan of a stopped command, or 0. received is nil if the orphan has had none.
//
// A shell exits on a signal while its program may still finish its work, so an orphan that handles the signal gets as
// much time as it needs. Other orphans would hold the lock forever: a background process of a shell ignores SIGINT,
// and a daemon reloads on SIGHUP.
func nextSignal(p process, received os.Signal, isDaemon, isOverdue bool) syscall.Signal {
	switch {
	case received != nil && !isDaemon && !p.ignores(received):
		return 0
	case received != syscall.SIGTERM:
		return syscall.SIGTERM
	case isOverdue:
		return syscall.SIGKILL
	}
	return 0
}
