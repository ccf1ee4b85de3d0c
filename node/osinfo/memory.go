package osinfo

import (
	"fmt"
	"os"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// Memory returns the memory limit of this process's cgroup, or the memory of the machine if that is
// less. meminfo is "/proc/meminfo" except in tests.
func Memory(meminfo string) (uint64, error) {
	memory, err := memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem)()
	if total, err := ReadMemTotal(meminfo); err == nil {
		memory = min(memory, uint64(total))
	}
	return memory, err
}

// ReadMemTotal returns the memory in bytes that a file such as /proc/meminfo states. Only Linux has that file. In a
// system container whose cgroup is hidden, it alone shows the limit, whereas sysinfo(2) reports the host.
func ReadMemTotal(path string) (int64, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	var kibibytes int64
	if _, err := fmt.Sscanf(string(text), "MemTotal: %d kB", &kibibytes); err != nil || kibibytes <= 0 {
		return 0, fmt.Errorf("%s does not start with a positive MemTotal", path)
	}
	return kibibytes << 10, nil
}
