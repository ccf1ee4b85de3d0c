package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// memoryRoots lists the root directory and the memory limit file of cgroup v1 and v2. See
// Documentation/admin-guide/cgroup-v1/memory.rst and cgroup-v2.rst in the Linux sources.
var memoryRoots = []struct{ root, limit string }{
	{"/sys/fs/cgroup/memory", "memory.limit_in_bytes"},
	{"/sys/fs/cgroup", "memory.max"},
}

// newMemoryGroup creates a control group with a memory limit, and returns its directory.
func newMemoryGroup(name string, bytes int64) (string, error) {
	var errs []error
	for _, at := range memoryRoots {
		dir := filepath.Join(at.root, name)
		err := os.Mkdir(dir, 0o755)
		if err == nil {
			// Enable the memory controller on v2. The file does not exist on v1, so the error is
			// ignored.
			_ = os.WriteFile(filepath.Join(at.root, "cgroup.subtree_control"), []byte("+memory"), 0)
			err = writeLimit(filepath.Join(dir, at.limit), bytes)
			if err == nil {
				return dir, nil
			}
			err = errors.Join(err, os.Remove(dir))
		}
		errs = append(errs, err)
	}
	return "", fmt.Errorf("control groups for memory: %w", errors.Join(errs...))
}

// writeLimit writes to the limit file of a control group, which the kernel has created.
func writeLimit(path string, bytes int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(strconv.FormatInt(bytes, 10))
	return errors.Join(err, f.Close())
}

// inControlGroup returns a command line that runs another one in a control group.
func inControlGroup(group string, line []string) []string {
	return append([]string{"/bin/sh", "-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, group}, line...)
}

// removeControlGroup removes a control group. It retries, because the kernel keeps the group busy
// for a moment after its last process has exited.
func removeControlGroup(dir string) error {
	for tries := 0; ; tries++ {
		err := os.Remove(dir)
		if err == nil || errors.Is(err, fs.ErrNotExist) || tries == 100 {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// countMemoryKills returns how often the OOM killer has killed a process of the group.
func countMemoryKills(dir string) (int, error) {
	for _, file := range []string{"memory.oom_control", "memory.events"} { // v1, v2
		text, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(text)) {
			if count, found := strings.CutPrefix(line, "oom_kill "); found {
				return strconv.Atoi(strings.TrimSpace(count))
			}
		}
	}
	return 0, fmt.Errorf("%s does not count killed processes", dir)
}
