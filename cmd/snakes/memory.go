package main

import (
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/hashicorp/go-hclog"
)

// minReserve is what Go's memory limit leaves for the kernel's share of the process, such as inodes and
// socket buffers, and for the heap exceeding the limit during a collection.
const minReserve = 32_000_000

// goMemoryLimit returns nine tenths of memory, or as little as three quarters to leave minReserve.
func goMemoryLimit(memory uint64) uint64 { return memory - max(memory/10, min(minReserve, memory/4)) }

// limitMemory derives Go's memory limit from what the control group or the machine has, or from
// MemoryHigh= of the systemd unit, above which the kernel slows the process down. Near the
// limit, garbage is collected more often, before the kernel would kill the process. GOMEMLIMIT
// overrides it. root has proc and sys below it: it is "/", except in tests.
func limitMemory(root string, logger hclog.Logger) {
	most := memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem)
	available := func() (uint64, error) {
		memory, err := most()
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

// findMemoryHigh returns the least memory.high of the control group of this process and those above
// it. memlimit knows only memory.max. groups is the file with the control groups of this process,
// and root where their hierarchy is mounted, see the kernel's Documentation/admin-guide/cgroup-v2.rst.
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
			// There is no file in the root, and none without the memory controller.
			limit, _ := os.ReadFile(filepath.Join(root, group, "memory.high"))
			if bytes, err := strconv.ParseUint(strings.TrimSpace(string(limit)), 10, 64); err == nil && (!found || bytes < high) { // not "max"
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
