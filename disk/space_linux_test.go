package disk

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestSpaceIsCountedInFragmentsNotInTransferBlocks(t *testing.T) {
	virtiofs := unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Blocks: 1000, Bavail: 100, Files: 50, Ffree: 5}
	if got, want := spaceOf(&virtiofs), (Space{Free: 100 * 4096, Size: 1000 * 4096, FreeFiles: 5, Files: 50}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
