package volume

import (
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// keepAccessTime is a flag for opening a file.
const keepAccessTime = unix.O_NOATIME

// dataFile is a file whose Sync omits metadata that is not needed to read it, such as times. With
// them, each sync of the journal would also commit the log of the file system.
type dataFile struct{ *os.File }

// Sync implements File.
func (f dataFile) Sync() error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if err != unix.EINTR {
			return err
		}
	}
}

// syncable lists the statfs(2) magic numbers of the file systems that syncfs(2) makes completely
// durable. For these it writes every file and then commits the log (ext4_sync_fs, xfs_fs_sync_fs
// and btrfs_sync_fs, in the super.c of each). On others it can succeed without that guarantee. FUSE
// servers are not even notified (fuse_sync_fs in fs/fuse/inode.c), and overlayfs does not report
// errors of the underlying files (ovl_sync_fs).
var syncable = []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC}

// findVolumeSync returns a function that syncs the whole file system of dir, or nil if none is
// known to be complete.
func findVolumeSync(dir string) func(*os.File) error {
	var volume unix.Statfs_t
	var kernel unix.Utsname
	if unix.Statfs(dir, &volume) != nil || unix.Uname(&kernel) != nil {
		return nil
	}
	known := slices.Contains(syncable, uint32(volume.Type)) && reportsErrors(unix.ByteSliceToString(kernel.Release[:]))
	if !known || unix.Syncfs(-1) != unix.EBADF { // some sandboxes do not implement it
		return nil
	}
	return func(d *os.File) error {
		if err := unix.Syncfs(int(d.Fd())); err != nil {
			return fmt.Errorf("sync file system of %s: %w", d.Name(), err)
		}
		return nil
	}
}

// reportsErrors reports whether syncfs(2) in this Linux release fails if a file could not be
// written, which it does since 5.8. Since 5.17 it also fails if the log could not be written.
// Earlier releases fail the next write instead, which is the write of the snapshot.
func reportsErrors(release string) bool {
	var major, minor int
	_, err := fmt.Sscanf(release, "%d.%d", &major, &minor)
	return err == nil && (major > 5 || major == 5 && minor >= 8)
}

// checkLogWrites returns an error if the previous syncs may have succeeded without effect.
//
// After the log of an ext4 file system has failed, fsync(2) and fdatasync(2) of new names and
// lengths find no transaction to wait for, and return 0 (jbd2_complete_transaction in
// fs/jbd2/journal.c). This lasts a few milliseconds, until the file system becomes read-only. But
// ext4 starts no new transaction in that state (ext4_journal_check_start in fs/ext4/ext4_jbd2.c),
// so creating an unnamed file fails. If the file system does not support unnamed files or has no
// space for one, the result of the syncs is trusted.
func checkLogWrites(d *os.File) error {
	fd, err := unix.Openat(int(d.Fd()), ".", unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err == nil {
		return os.NewSyscallError("close", unix.Close(fd))
	}
	if err == unix.EROFS || err == unix.EIO {
		return fmt.Errorf("sync file system log of %s: %w", d.Name(), err)
	}
	return nil
}
