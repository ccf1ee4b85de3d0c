//go:build system

package power

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/release"
)

// A node empties files before rewriting them only on a slow disk, so this test uses a build that always does. The
// previous release opens the directory after every other cut.
func TestEmptiedFilesSurviveAPowerCut(t *testing.T) {
	current := buildWithBug(t, "../../disk/dirty.go", "s.portions.emptiesFiles.Load() && ", "")
	previous, _, err := release.Build(t.Context(), release.Previous().Version, t.TempDir())
	if err != nil {
		cluster.SkipMissing(t, "this test needs the previous release: %v", err)
	}
	for _, fileSystem := range []string{"ext4", "xfs"} {
		t.Run(fileSystem, func(t *testing.T) {
			link := filepath.Join(t.TempDir(), "snakes")
			r := newRigWith(t, mount{fileSystem: fileSystem}, "data", link)
			start := func(binary string, p plan) {
				if r.node.Running() {
					r.node.Kill()
				}
				cluster.Must(t, os.RemoveAll(link))
				cluster.Must(t, os.Symlink(binary, link))
				cluster.Must(t, r.startNode(p, nil))
			}
			openers := []string{current, previous}
			var empty [2]int // the files that each of them has found
			for i := 0; i < *rounds/5 || min(empty[0], empty[1]) == 0 && i < maxRounds; i++ {
				p := drawPlan(*seed + uint64(i))
				p.kill = false
				start(current, p)
				cluster.Must(t, r.runClients(p))
				cluster.Must(t, r.restorePower())
				empty[i%2] += countEmptyFiles(t, r.node.Data)
				start(openers[i%2], p)
			}
			t.Logf("%d cuts, %d writes; empty files for this and the previous release: %v", r.cuts, r.writes, empty)
			if min(empty[0], empty[1]) == 0 {
				t.Error("too few cuts have left an empty file")
			}
		})
	}
}

func countEmptyFiles(t *testing.T, data string) (count int) {
	paths, err := filepath.Glob(filepath.Join(data, "keys", "*", "*"))
	cluster.Must(t, err)
	for _, path := range paths {
		info, err := os.Stat(path)
		cluster.Must(t, err)
		if info.Size() == 0 {
			count++
		}
	}
	return count
}
