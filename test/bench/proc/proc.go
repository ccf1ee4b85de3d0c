package proc

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"time"
)

// tick is the unit of CPU time under /proc. It is 10 ms on every Linux, whatever the
// frequency of the kernel's own clock.
const tick = 10 * time.Millisecond

// Usage is the resources that processes have used since they started. RSS is their current memory.
type Usage struct {
	CPU     time.Duration // user and system, in steps of 10 ms
	Written uint64        // bytes
	RSS     uint64        // bytes of resident memory, with shared memory
	// IsWrittenHidden reports that only root may read Written, which is then 0. This applies to
	// processes that disable core dumps, such as nodes; see PR_SET_DUMPABLE in prctl(2).
	IsWrittenHidden bool
}

// Sum returns the total usage of pids, or an error if one of the processes has exited.
func Sum(pids []int) (Usage, error) {
	var sum Usage
	for _, pid := range pids {
		u, err := Of(pid)
		if err != nil {
			return Usage{}, err
		}
		sum.CPU += u.CPU
		sum.Written += u.Written
		sum.RSS += u.RSS
		sum.IsWrittenHidden = sum.IsWrittenHidden || u.IsWrittenHidden
	}
	return sum, nil
}

// Of returns the usage of one process.
func Of(pid int) (Usage, error) {
	read := func(name string) []byte {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
		if err != nil {
			return nil // the parsers return an error for it
		}
		return data
	}
	var u Usage
	var errs [3]error
	u.CPU, errs[0] = parseStat(read("stat"))
	u.Written, errs[1] = parseNumber(read("io"), "write_bytes:")
	if _, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid)); errors.Is(err, fs.ErrPermission) {
		u.IsWrittenHidden = true
		errs[1] = nil
	}
	u.RSS, errs[2] = parseNumber(read("status"), "VmRSS:")
	u.RSS *= 1024
	if err := errors.Join(errs[:]...); err != nil {
		return Usage{}, fmt.Errorf("usage of process %d: %w", pid, err)
	}
	return u, nil
}

// Sent returns the bytes that a network device in the namespace of a process has sent.
func Sent(pid int, device string) (uint64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", pid))
	if err != nil {
		return 0, err
	}
	return parseSent(text, device)
}

// parseSent reads /proc/PID/net/dev, in which eight counters of received traffic precede the sent bytes.
func parseSent(text []byte, device string) (uint64, error) {
	for line := range bytes.Lines(text) {
		rest, found := bytes.CutPrefix(bytes.TrimSpace(line), []byte(device+":"))
		if counters := bytes.Fields(rest); found && len(counters) > 8 {
			return strconv.ParseUint(string(counters[8]), 10, 64)
		}
	}
	return 0, fmt.Errorf("no counters for the network device %s", device)
}

// parseStat returns the sum of utime and stime in /proc/PID/stat; see proc(5).
func parseStat(text []byte) (time.Duration, error) {
	// The second field is the name of the program in parentheses. It may have any characters.
	end := bytes.LastIndexByte(text, ')')
	fields := bytes.Fields(text[end+1:])
	if end < 0 || len(fields) < 13 {
		return 0, fmt.Errorf("stat: %d fields after the name", len(fields))
	}
	var ticks uint64
	for _, field := range fields[11:13] {
		n, err := strconv.ParseUint(string(field), 10, 63)
		if err != nil {
			return 0, fmt.Errorf("stat: %w", err)
		}
		ticks += n
	}
	return time.Duration(ticks) * tick, nil
}

// parseNumber returns the number that follows name at the beginning of a line.
func parseNumber(text []byte, name string) (uint64, error) {
	for line := range bytes.Lines(text) {
		rest, found := bytes.CutPrefix(line, []byte(name))
		if !found {
			continue
		}
		fields := bytes.Fields(rest)
		if len(fields) == 0 {
			break
		}
		n, err := strconv.ParseUint(string(fields[0]), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s %w", name, err)
		}
		return n, nil
	}
	return 0, fmt.Errorf("%s is missing", name)
}
