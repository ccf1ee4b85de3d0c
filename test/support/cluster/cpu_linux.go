package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// cpuRoots lists the root directory and the files of cgroup v1 and v2. A quota applies to each 100 ms.
var cpuRoots = []struct {
	root, quota, weight string
	maxWeight           int64
}{
	{"/sys/fs/cgroup/cpu", "cpu.cfs_quota_us", "cpu.shares", 100_000},
	{"/sys/fs/cgroup", "cpu.max", "cpu.weight", 10_000},
}

// LimitCPU gives the running node a part of a core, as a Kubernetes request and limit do. It excludes Options.Memory.
// It requires root; without that, the test is skipped, or fails with CI=true.
func (n *Node) LimitCPU(cores float64) {
	t := n.cluster.t
	t.Helper()
	at := cpuRoots[0]
	if _, err := os.Stat(filepath.Join(at.root, at.quota)); err != nil {
		at = cpuRoots[1]
		_ = os.WriteFile(filepath.Join(at.root, "cgroup.subtree_control"), []byte("+cpu"), 0) // writeLimit fails too
	}
	dir := filepath.Join(at.root, fmt.Sprint("snakes-", n.PID()))
	err := os.Mkdir(dir, 0o755)
	if err == nil {
		t.Cleanup(func() {
			n.KillIfRunning()
			Must(t, removeControlGroup(dir))
		})
		err = errors.Join(
			writeLimit(filepath.Join(dir, at.quota), int64(cores*100_000)),
			writeLimit(filepath.Join(dir, at.weight), at.maxWeight),
			writeLimit(filepath.Join(dir, "cgroup.procs"), int64(n.PID())),
		)
	}
	if err != nil {
		SkipMissing(t, "this test requires control groups for the CPU: %v", err)
	}
}
