package tuning

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestMemoryHighLimitsTheMemory(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "") // registers a cleanup that restores the value
	cluster.Must(t, os.Unsetenv("GOMEMLIMIT"))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	root := t.TempDir()
	for name, text := range map[string]string{"proc/self/cgroup": "0::/snakes.service\n", "sys/fs/cgroup/snakes.service/memory.high": "200000000\n"} {
		cluster.Must(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755))
		cluster.Must(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o644))
	}
	limitMemory(root, hclog.NewNullLogger())
	if got, want := debug.SetMemoryLimit(-1), int64(168_000_000); got != want {
		t.Errorf("got a limit of %d bytes, want %d", got, want)
	}
	cluster.Must(t, os.WriteFile(filepath.Join(root, "proc/meminfo"), []byte("MemTotal:   150000 kB\nMemFree: 1 kB\n"), 0o644))
	limitMemory(root, hclog.NewNullLogger())
	if got, want := debug.SetMemoryLimit(-1), int64(150_000<<10-minReserve); got != want {
		t.Errorf("with less memory in /proc/meminfo: got a limit of %d bytes, want %d", got, want)
	}
}

func TestTheLeastMemoryHighCounts(t *testing.T) {
	for name, test := range map[string]struct {
		groups string
		highs  map[string]string // by control group
		want   uint64            // 0: there is none
	}{
		"of the unit":          {"0::/system.slice/snakes.service\n", map[string]string{"system.slice": "max\n", "system.slice/snakes.service": "536870912\n"}, 512 << 20},
		"of its slice":         {"0::/system.slice/snakes.service\n", map[string]string{"system.slice": "268435456\n", "system.slice/snakes.service": "536870912\n"}, 256 << 20},
		"none":                 {"0::/system.slice/snakes.service\n", map[string]string{"system.slice/snakes.service": "max\n"}, 0},
		"of a container":       {"0::/\n", map[string]string{".": "1048576\n"}, 1 << 20},
		"no unified hierarchy": {"4:memory:/snakes\n", map[string]string{"snakes": "1048576\n"}, 0},
	} {
		dir := t.TempDir()
		groups, root := filepath.Join(dir, "cgroup"), filepath.Join(dir, "fs")
		files := map[string]string{groups: test.groups}
		for group, high := range test.highs {
			files[filepath.Join(root, group, "memory.high")] = high
		}
		for path, text := range files {
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, found := findMemoryHigh(groups, root); got != test.want || found != (test.want > 0) {
			t.Errorf("%s: got %d, %v, want %d", name, got, found, test.want)
		}
	}
}
