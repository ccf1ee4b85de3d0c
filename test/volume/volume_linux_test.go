//go:build system

package volume

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/cluster"
)

func TestMain(m *testing.M) {
	PrivateMounts()
	os.Exit(m.Run())
}

func TestEachKindIsWhatItSaysAndKeepsFiles(t *testing.T) {
	for name, magic := range map[string]int64{"ext4": unix.EXT4_SUPER_MAGIC, "xfs": unix.XFS_SUPER_MAGIC, "btrfs": unix.BTRFS_SUPER_MAGIC} {
		t.Run(name, func(t *testing.T) {
			v := New(t, Kind{Type: name}, 320<<20)
			file := filepath.Join(v.Dir, "foo")
			must(t, os.WriteFile(file, []byte("bar"), 0o600))
			must(t, v.Restore())
			if got, err := os.ReadFile(file); string(got) != "bar" {
				t.Errorf("got %q, %v after it was mounted again, want bar", got, err)
			}
			var is unix.Statfs_t
			must(t, unix.Statfs(v.Dir, &is))
			if int64(is.Type) != magic {
				t.Errorf("got a file system of type %#x, want %#x", is.Type, magic)
			}
		})
	}
}

var must = cluster.Must
