//go:build system

package volume

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/support/cluster"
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

func TestALimitedVolumeDelaysColdReads(t *testing.T) {
	const files = 50
	v := New(t, Kind{Type: "ext4", IsLimited: true}, 64<<20)
	for i := range files {
		must(t, os.WriteFile(filepath.Join(v.Dir, strconv.Itoa(i)), []byte(strconv.Itoa(i)), 0o600))
	}
	must(t, v.Limit(Speed{IOPS: files, BytesPerSecond: 1e9}))
	must(t, v.Restore())
	began := time.Now()
	for i := range files {
		if got, err := os.ReadFile(filepath.Join(v.Dir, strconv.Itoa(i))); string(got) != strconv.Itoa(i) {
			t.Errorf("got %q, %v for file %d", got, err, i)
		}
	}
	if took := time.Since(began); took < time.Second-burstTime {
		t.Errorf("%d reads at as many IOPS took only %v", files, took)
	}
}
