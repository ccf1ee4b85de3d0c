package machine

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/node/osinfo"
)

// This describes the machine that the caller runs on, and the file system of dir, which has the
// data.
func This(dir string) (Machine, error) {
	m := Machine{Cores: runtime.NumCPU(), Go: runtime.Version()}
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return m, fmt.Errorf("uname: %w", err)
	}
	m.Kernel = "Linux " + unix.ByteSliceToString(name.Release[:]) + " " + runtime.GOARCH
	cpu, cpuErr := os.ReadFile("/proc/cpuinfo")
	memory, memoryErr := osinfo.ReadMemTotal("/proc/meminfo")
	if err := errors.Join(cpuErr, memoryErr); err != nil {
		return m, err
	}
	m.Processor = Field(cpu, "model name", "unknown processor")
	m.Memory = fmt.Sprintf("%.0f GiB", float64(memory)/(1<<30))
	var err error
	m.FileSystem, err = FileSystem(dir)
	return m, err
}

// Field returns the value of the line "name: value" in text, or otherwise if there is no such line.
func Field(text []byte, name, otherwise string) string {
	for line := range bytes.Lines(text) {
		before, after, found := strings.Cut(string(line), ":")
		if found && strings.TrimSpace(before) == name {
			return strings.TrimSpace(after)
		}
	}
	return otherwise
}

// FileSystem returns the type of the file system that dir is on.
func FileSystem(dir string) (string, error) {
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return "", err
	}
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	return fileSystem(mounts, absolute), nil
}

// fileSystem returns the type of the file system that path is on. mounts is /proc/self/mounts, and
// path is absolute.
func fileSystem(mounts []byte, path string) string {
	found := "unknown file system"
	longest := -1
	for line := range bytes.Lines(mounts) {
		fields := strings.Fields(string(line))
		if len(fields) < 3 {
			continue
		}
		point := strings.TrimRight(fields[1], "/")
		// Of two file systems with one mount point, the last one covers the other.
		if (path == point || strings.HasPrefix(path, point+"/")) && len(point) >= longest {
			found = fields[2]
			longest = len(point)
		}
	}
	return found
}

// Volatile reports whether this type of file system is in memory, so that a sync has no effect.
func Volatile(fileSystem string) bool { return fileSystem == "tmpfs" || fileSystem == "ramfs" }
