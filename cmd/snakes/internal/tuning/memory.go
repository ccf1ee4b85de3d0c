package tuning

import (
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/osinfo"
)

// minReserve is the headroom above Go's memory limit. It covers kernel memory charged to the
// process, such as inodes and socket buffers, and heap overshoot during a collection.
const minReserve = 32_000_000

// TuneMemory sets the memory limit, and adapts the garbage collector to it. It must be called once.
func TuneMemory(logger hclog.Logger) {
	limitMemory("/", logger)
	tuneCollector()
}

// goMemoryLimit returns nine tenths of memory, or as little as three quarters to leave minReserve.
func goMemoryLimit(memory uint64) uint64 { return memory - max(memory/10, min(minReserve, memory/4)) }

// limitMemory derives Go's memory limit from the cgroup limit or the machine's memory, or from
// systemd's MemoryHigh= if that is lower. Near the limit, Go collects garbage more often, which
// keeps the kernel from throttling or killing the process. GOMEMLIMIT overrides the limit. root is
// the parent of proc and sys, and is "/" except in tests.
func limitMemory(root string, logger hclog.Logger) {
	available := func() (uint64, error) {
		memory, err := osinfo.Memory(filepath.Join(root, "proc/meminfo"))
		high, found := findMemoryHigh(filepath.Join(root, "proc/self/cgroup"), filepath.Join(root, "sys/fs/cgroup"))
		if found && (err != nil || high < memory) {
			return goMemoryLimit(high), nil
		}
		return goMemoryLimit(memory), err
	}
	if _, err := memlimit.Set(memlimit.WithProvider(available), memlimit.WithRatio(1)); err != nil {
		logger.Debug("cannot determine the available memory", "error", err)
	}
}

// findMemoryHigh returns the lowest memory.high of this process's cgroup and its ancestors, because
// memlimit reads only memory.max. groups is the path of /proc/self/cgroup, and root is the mount
// point of the hierarchy. See the kernel's Documentation/admin-guide/cgroup-v2.rst.
func findMemoryHigh(groups, root string) (high uint64, found bool) {
	text, err := os.ReadFile(groups)
	if err != nil {
		return 0, false // this system has no control groups
	}
	for line := range strings.Lines(string(text)) {
		group, isUnified := strings.CutPrefix(strings.TrimSpace(line), "0::")
		if !isUnified {
			continue
		}
		for group = path.Join("/", group); ; group = path.Dir(group) {
			// The file is missing in the root cgroup, and without the memory controller.
			limit, _ := os.ReadFile(filepath.Join(root, group, "memory.high"))
			bytes, err := strconv.ParseUint(strings.TrimSpace(string(limit)), 10, 64) // fails for "max"
			if err == nil && (!found || bytes < high) {
				high = bytes
				found = true
			}
			if group == "/" {
				return high, found
			}
		}
	}
	return 0, false
}
