package job

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// identity distinguishes a process from a later one with the same PID.
type identity struct{ pid, start int }

// process has the fields of /proc/PID/stat that a job needs.
type process struct {
	identity
	parent, group, session int
	foreground             int // the foreground process group of its terminal
	ignored                int // a bit for each signal
}

// readProcess returns a process with only a PID if that process has exited.
func readProcess(pid int) process {
	stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])) // the name may contain any character
	if len(fields) < 31 {
		return process{pid: pid}
	}
	field := func(number int) int { // numbered as in proc_pid_stat(5)
		n, _ := strconv.Atoi(fields[number-3])
		return n
	}
	return process{identity{pid, field(22)}, field(4), field(5), field(6), field(8), field(33)}
}

func (p process) isInForeground() bool { return p.foreground > 0 && p.foreground == p.group }

func (p process) ignores(s os.Signal) bool { return p.ignored>>(s.(syscall.Signal)-1)&1 == 1 }

// signal reports whether p has received s. It may have exited, or belong to another user.
func (p process) signal(s os.Signal) bool { return syscall.Kill(p.pid, s.(syscall.Signal)) == nil }

// listProcesses returns all PIDs in descending order, in which new processes tend to come first.
func listProcesses() (pids []int) {
	dir, _ := os.Open("/proc") // newTree has reported the error
	defer dir.Close()
	names, _ := dir.Readdirnames(0)
	for _, name := range slices.Backward(names) {
		if pid, err := strconv.Atoi(name); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// walk calls visit for each process that satisfies isRoot and for its descendants, parents first. It reads each
// process once, and visits it immediately, so a signal need not wait for the other processes of a busy machine.
func walk(isRoot func(process) bool, visit func(p, root process)) {
	roots := map[int]*process{0: nil} // of the processes that have been read; nil outside the trees
	var findRoot func(pid int) *process
	findRoot = func(pid int) *process {
		if root, isRead := roots[pid]; isRead {
			return root
		}
		roots[pid] = nil
		p := readProcess(pid)
		root := &p
		if !isRoot(p) {
			root = findRoot(p.parent)
		}
		if root != nil {
			roots[pid] = root
			visit(p, *root)
		}
		return root
	}
	for _, pid := range listProcesses() {
		findRoot(pid)
	}
}

// sweep sends SIGKILL or SIGSTOP to the trees of walk, except for the processes that satisfy isExempt, which may be
// nil. A process can fork until the signal arrives, so sweep repeats until it finds no new one.
func sweep(isRoot func(process) bool, s syscall.Signal, isExempt func(process) bool) {
	const maxPasses = 10 // another user's process can fork forever
	signaled := make(map[identity]bool)
	for range maxPasses {
		before := len(signaled)
		walk(isRoot, func(p, _ process) {
			if !signaled[p.identity] && (isExempt == nil || !isExempt(p)) && p.signal(s) {
				signaled[p.identity] = true
			}
		})
		if len(signaled) == before {
			return
		}
	}
}

func becomeSubreaper() error {
	const setChildSubreaper = 36 // package syscall lacks PR_SET_CHILD_SUBREAPER
	if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, setChildSubreaper, 1, 0); errno != 0 {
		return os.NewSyscallError("prctl", errno)
	}
	return nil
}

// reapChildren reaps the children that have exited, and reports whether any remain.
func reapChildren() bool {
	for {
		if pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil); pid <= 0 {
			return err != syscall.ECHILD
		}
	}
}
