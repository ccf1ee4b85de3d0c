package disk

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/disk/internal/volume"
)

const (
	// FS_NOCOW_FL, and FS_COMPR_FL with FS_NOCOMP_FL, which exclude it. See ioctl_iflags(2).
	inPlaceFlag      = 0x800000
	compressionFlags = 0x4 | 0x400
	// btrfsInfoRequest is BTRFS_IOC_FS_INFO, which needs no privileges.
	btrfsInfoRequest = 0x8400941f
)

// writeModes chooses how btrfs overwrites journal segments. Its default, copy-on-write, needs free
// blocks even for a preallocated segment, so deletes would fail on a full disk. Writing in place
// needs none, but turns off the checksums by which btrfs tells a stale mirror from a current one.
// Segments are therefore written in place only while the file system has a single device.
//
// The zero value is for other file systems, and does nothing.
type writeModes struct {
	root      string
	isEnabled atomic.Bool
}

// enableOnBtrfs must be called before the other methods. root is the data directory.
func (m *writeModes) enableOnBtrfs(root string) {
	var info unix.Statfs_t
	m.root = root
	m.isEnabled.Store(unix.Statfs(root, &info) == nil && uint32(info.Type) == unix.BTRFS_SUPER_MAGIC)
}

// set chooses the mode of an empty file. If that fails, as on a zoned device, it disables m,
// because every new segment would be outdated.
func (m *writeModes) set(name string) error {
	return m.inspect(name, func(fd int, flags, wanted uint32) error {
		flags &^= inPlaceFlag | compressionFlags
		err := unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, int(flags))
		if err == nil {
			err = unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, int(flags|wanted))
		}
		if err != nil && !volume.IsFull(err) {
			m.isEnabled.Store(false)
		}
		return err
	})
}

// isOutdated reports whether a file has another mode than a new one would get. btrfs cannot change
// the mode of a file with data, so it must be replaced.
func (m *writeModes) isOutdated(name string) (isOutdated bool) {
	_ = m.inspect(name, func(_ int, flags, wanted uint32) error { // the next flush checks again
		isOutdated = flags&inPlaceFlag != wanted
		return nil
	})
	return isOutdated
}

// inspect calls use with the flags of a file, and the value that inPlaceFlag should have in them.
func (m *writeModes) inspect(name string, use func(fd int, flags, wanted uint32) error) error {
	if !m.isEnabled.Load() {
		return nil
	}
	f, err := os.Open(filepath.Join(m.root, name))
	if err != nil {
		return err
	}
	defer closeQuietly(f)
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	if err != nil {
		return err
	}
	var info struct {
		_, devices uint64
		_          [1008]byte
	}
	var wanted uint32
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), btrfsInfoRequest, uintptr(unsafe.Pointer(&info)))
	if errno == 0 && info.devices == 1 {
		wanted = inPlaceFlag
	}
	return use(int(f.Fd()), flags, wanted)
}
