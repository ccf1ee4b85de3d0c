package job

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
)

// process has the fields of /proc/PID/stat that a job needs. Package procfs omits the ignored signals.
type process struct {
	pid, parent, group, session int
	foreground                  int // the foreground process group of its terminal
	ignored                     int // a bit for each signal
}

// readProcess returns a process with only a PID if that process has exited.
func readProcess(pid int) process {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])) // the name may contain any character
	if len(fields) < 31 {
		return process{pid: pid}
	}
	field := func(number int) int { // numbered as in proc_pid_stat(5)
		n, _ := strconv.Atoi(fields[number-3])
		return n
	}
	return process{pid, field(4), field(5), field(6), field(8), field(33)}
}

func (p process) isInForeground() bool { return p.foreground > 0 && p.foreground == p.group }

func (p process) ignores(s os.Signal) bool { return p.ignored>>(s.(syscall.Signal)-1)&1 == 1 }

// findTrees returns the processes with the given PIDs and all their descendants, parents first.
func findTrees(roots []int) (found []process) {
	all, _ := procfs.AllProcs() // New has reported the error
	children := make(map[int][]process)
	for _, entry := range all {
		p := readProcess(entry.PID)
		children[p.parent] = append(children[p.parent], p)
	}
	for _, pid := range roots {
		found = append(found, readProcess(pid))
	}
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i].pid]...)
		delete(children, found[i].pid)
	}
	return found
}
