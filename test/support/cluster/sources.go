package cluster

import (
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// sources are the files and directories, relative to the module root, that the binary and the
// packages for deployment are built from.
var sources = []string{"go.mod", "go.sum", "cmd", "deploy", "disk", "membership", "node", "replication"}

// The go command records which files a test process opens, and reuses a cached result only if
// those are unchanged. For a directory, it records the size and modification time of each entry.
var readSources = sync.OnceValue(func() error {
	// go test puts itself on the PATH. Without it, as on a copy of the machine, nothing caches the
	// result.
	if _, err := exec.LookPath("go"); err != nil {
		return nil
	}
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	for _, name := range sources {
		visit := func(_ string, _ fs.DirEntry, err error) error { return err }
		if err := filepath.WalkDir(filepath.Join(root, name), visit); err != nil {
			return fmt.Errorf("read the source tree: %w", err)
		}
	}
	return nil
})

// TrackSources makes the cached result of the calling package's tests depend on the source of the
// product. The go command cannot see that dependency if a test builds the binary in a subprocess,
// and would report "ok (cached)" for a binary that no longer starts.
//
// [Binary], [BuildWithOverlay] and [New] call it. Tests that build the product in another way must call it themselves.
func TrackSources(t testing.TB) {
	t.Helper()
	Must(t, readSources())
}
