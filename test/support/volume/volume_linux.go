package volume

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/support/cluster"
)

const (
	// FS_IOC_SHUTDOWN of linux/fs.h, and the flag that also skips the flush of the file system's
	// journal, so that all unsynced data is lost.
	ioctlShutdown = 0x8004587d
	noLogFlush    = 2
	// FIFREEZE and FITHAW of linux/fs.h.
	ioctlFreeze = 0xc0045877
	ioctlThaw   = 0xc0045878
)

// Kind selects the file system of a volume.
type Kind struct {
	// Type is ext4, xfs or btrfs. xfs needs 300 MB, btrfs 110 MB.
	Type string
	// Format has additional arguments for mkfs.
	Format []string
	// Mount has mount options, separated by commas.
	Mount string
	// InMemory stores the file system in a tmpfs, so that its syncs do not depend on the speed of
	// the machine's disk.
	InMemory bool
	// IsLimited allows Volume.Limit, and needs FUSE. It excludes Volume.DropSyncs.
	IsLimited bool
}

// kinds has the commands that create and check each type of file system. mkfs must leave nothing
// for the kernel to initialize later.
//
// The check finds errors in the simulation of power cuts and slow volumes. btrfs is not used for
// power cuts, so its check could only report kernel bugs, such as a wrong block group counter.
var kinds = map[string]struct{ make, check []string }{
	"ext4": {
		[]string{"mkfs.ext4", "-q", "-F", "-m", "0", "-E", "lazy_itable_init=0,lazy_journal_init=0"},
		[]string{"e2fsck", "-f", "-n"},
	},
	"xfs":   {[]string{"mkfs.xfs", "-q", "-f"}, []string{"xfs_repair", "-n"}},
	"btrfs": {[]string{"mkfs.btrfs", "-q", "-f"}, nil},
}

// Volume is a file system in a file, and the directory where it is mounted. Neither outlives the
// test process. The kernel removes the loop device after its last use, and the mount disappears
// with the mount namespace of the process; see PrivateMounts.
type Volume struct {
	// Dir is where the file system is mounted.
	Dir  string
	kind Kind
	file *os.File
	loop *os.File // loop device of file
	kept *os.File // content after the next Restore; nil: that of file

	limiter *limiter // nil without Kind.IsLimited

	cutting sync.Mutex // locked during Cut
	mu      sync.Mutex // guards power
	power   Outage
}

// Outage is when a power cut began and when it was complete; zero if that has not happened.
type Outage struct{ Began, Off time.Time }

// New creates a file system of size bytes and mounts it until the end of the test. The test fails
// if ext4 or xfs is corrupt by then. If a requirement is missing, the test is skipped with the
// reason, or fails with CI=true.
//
// Processes that use the file system must exit first, so register their cleanup after calling New.
func New(t testing.TB, kind Kind, size int64) *Volume {
	t.Helper()
	dir := t.TempDir()
	if kind.InMemory {
		mountTmpfs(t, dir)
	}
	v, err := Create(dir, kind, size)
	if err != nil {
		cluster.SkipMissing(t, "this test needs a separate file system and lacks %v", err)
	}
	t.Cleanup(func() {
		if err := v.Close(); err != nil {
			t.Errorf("close the file system: %v", err)
		}
	})
	return v
}

// mountTmpfs mounts a tmpfs at dir until the end of the test.
func mountTmpfs(t testing.TB, dir string) {
	t.Helper()
	err := errNotPrivate
	if err == nil {
		err = unix.Mount("tmpfs", dir, "tmpfs", 0, "")
	}
	if err != nil {
		cluster.SkipMissing(t, "this test cannot mount a tmpfs: %v", err)
	}
	// The kernel may still be releasing the loop device.
	t.Cleanup(func() { cluster.Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
}

// Create creates and mounts a file system in dir, an empty directory. Its error names the
// missing requirement. The caller must call Close.
func Create(dir string, kind Kind, size int64) (_ *Volume, err error) {
	if errNotPrivate != nil {
		return nil, errNotPrivate
	}
	v := &Volume{Dir: filepath.Join(dir, "mnt"), kind: kind}
	if err := os.Mkdir(v.Dir, 0o700); err != nil {
		return nil, err
	}
	v.file, err = os.Create(filepath.Join(dir, "image"))
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			v.file.Close() // nothing was written
		}
	}()
	if err := v.file.Truncate(size); err != nil {
		return nil, err
	}
	if err := runTool(slices.Concat(kinds[kind.Type].make, kind.Format, []string{v.file.Name()})); err != nil {
		return nil, err
	}
	if kind.IsLimited {
		if v.limiter, err = newLimiter(v.file); err != nil {
			return nil, err
		}
	}
	return v, v.mount()
}

// attachLoopDevice returns a loop device for f. The kernel removes it once it is neither open nor
// mounted.
func attachLoopDevice(f *os.File, flags uint32) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, os.NewSyscallError("LOOP_CTL_GET_FREE", err)
		}
		name := fmt.Sprintf("/dev/loop%d", number)
		// A container has only the device files that existed when it started.
		if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
			err := unix.Mknod(name, unix.S_IFBLK|0o600, int(unix.Mkdev(7, uint32(number))))
			if err != nil && !errors.Is(err, fs.ErrExist) {
				return nil, &fs.PathError{Op: "mknod", Path: name, Err: err}
			}
		}
		device, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		config := unix.LoopConfig{Fd: uint32(f.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR | flags}}
		err = unix.IoctlLoopConfigure(int(device.Fd()), &config)
		if err == nil {
			return device, nil
		}
		device.Close() // another process has configured it
		if !errors.Is(err, unix.EBUSY) {
			return nil, os.NewSyscallError("LOOP_CONFIGURE", err)
		}
	}
}

// mount mounts the file through a new loop device. The old one may have data in its cache that was
// never written.
func (v *Volume) mount() (err error) {
	if v.limiter != nil {
		v.loop, err = attachLoopDevice(v.limiter.file, unix.LO_FLAGS_DIRECT_IO)
	} else {
		v.loop, err = attachLoopDevice(v.file, 0)
	}
	if err != nil {
		return fmt.Errorf("a loop device (it needs root): %w", err)
	}
	if err := unix.Mount(v.loop.Name(), v.Dir, v.kind.Type, 0, v.kind.Mount); err != nil {
		return errors.Join(fmt.Errorf("a mount of %s (it needs root): %w", v.kind.Type, err), v.loop.Close())
	}
	return nil
}

func (v *Volume) unmount() error {
	return errors.Join(os.NewSyscallError("umount", unix.Unmount(v.Dir, 0)), v.loop.Close())
}

// Fill uses up the free space until only leave bytes remain. If leave is negative, it uses up all
// inodes instead. Calling it again uses up the space that was freed since.
func (v *Volume) Fill(leave int64) error {
	if err := os.MkdirAll(v.ballastDir(), 0o700); err != nil {
		return err
	}
	if leave < 0 {
		for i := 0; ; i++ {
			err := os.WriteFile(filepath.Join(v.ballastDir(), fmt.Sprint(i)), nil, 0o600)
			if errors.Is(err, unix.ENOSPC) {
				return nil
			}
			if err != nil {
				return err
			}
		}
	}
	f, err := os.OpenFile(filepath.Join(v.ballastDir(), "room"), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	// Allocate in shrinking steps, because the free space changes and extents need some of it.
	for step := int64(16 << 20); step >= 4<<10; {
		if err := v.Sync(); err != nil { // btrfs reports too much free space before
			return err
		}
		var is unix.Statfs_t
		if err := unix.Statfs(v.Dir, &is); err != nil {
			return os.NewSyscallError("statfs", err)
		}
		end, err := f.Seek(0, io.SeekEnd)
		if err != nil {
			return err
		}
		if free := int64(is.Bavail)*is.Frsize - leave; free < step {
			step /= 2
			continue
		}
		if err := unix.Fallocate(int(f.Fd()), 0, end, step); errors.Is(err, unix.ENOSPC) {
			step /= 2
		} else if err != nil {
			return os.NewSyscallError("fallocate", err)
		}
	}
	return nil
}

// AddMirror adds a second device to a btrfs volume and converts it to RAID1.
func (v *Volume) AddMirror() error {
	f, err := os.Create(v.file.Name() + ".mirror")
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(1 << 30); err != nil {
		return err
	}
	loop, err := attachLoopDevice(f, 0)
	if err != nil {
		return err
	}
	defer loop.Close() // the mount keeps it
	if err := runTool([]string{"btrfs", "device", "add", loop.Name(), v.Dir}); err != nil {
		return err
	}
	return runTool([]string{"btrfs", "balance", "start", "-dconvert=raid1", "-mconvert=raid1", v.Dir})
}

// Empty frees the space and inodes that Fill has used.
func (v *Volume) Empty() error { return os.RemoveAll(v.ballastDir()) }

func (v *Volume) ballastDir() string { return filepath.Join(v.Dir, "ballast") }

// Forbid triggers a file system error in ext4. With the mount option errors=remount-ro, the file
// system is then read-only until Restore.
func (v *Volume) Forbid() error {
	return os.WriteFile(filepath.Join("/sys/fs/ext4", filepath.Base(v.loop.Name()), "trigger_fs_error"), []byte("1"), 0)
}

// Freeze blocks all writes until Thaw, like a hung disk.
func (v *Volume) Freeze() error { return v.controlFS("FIFREEZE", ioctlFreeze) }

// Thaw undoes Freeze.
func (v *Volume) Thaw() error { return v.controlFS("FITHAW", ioctlThaw) }

func (v *Volume) controlFS(name string, request uint) error {
	d, err := os.Open(v.Dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return os.NewSyscallError(name, unix.IoctlSetInt(int(d.Fd()), request, 0))
}

// Cut simulates a power cut of an ext4 or xfs file system, unless it is off already. The file
// system returns errors until Restore, which brings back only the synced data. Cut is safe for
// concurrent use.
//
// A concurrent sync may return success without having written anything, because ext4 checks for a
// shutdown only at the start of a sync. In a real power cut, no process survives to see that
// result.
func (v *Volume) Cut() error {
	v.cutting.Lock()
	defer v.cutting.Unlock()
	if !v.Outage().Began.IsZero() {
		return nil
	}
	d, err := os.Open(v.Dir)
	if err != nil {
		return err
	}
	defer d.Close()
	began := time.Now()
	v.setOutage(Outage{Began: began})
	flag := uint32(noLogFlush)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, d.Fd(), ioctlShutdown, uintptr(unsafe.Pointer(&flag))); errno != 0 {
		return os.NewSyscallError("FS_IOC_SHUTDOWN", errno)
	}
	v.setOutage(Outage{Began: began, Off: time.Now()})
	return nil
}

// DropSyncs simulates a disk that acknowledges syncs without persisting anything. After the next
// Cut and Restore, the file system is back in its current state.
func (v *Volume) DropSyncs() (err error) {
	v.kept, err = os.Create(v.file.Name() + ".kept")
	if err != nil {
		return err
	}
	if err := v.Freeze(); err != nil { // it writes out everything
		return err
	}
	_, err = io.Copy(v.kept, io.NewSectionReader(v.file, 0, math.MaxInt64))
	return errors.Join(err, v.Thaw())
}

// Outage returns the last power cut since Restore.
func (v *Volume) Outage() Outage {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.power
}

func (v *Volume) setOutage(o Outage) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.power = o
}

// Sync makes all written data durable.
func (v *Volume) Sync() error {
	d, err := os.Open(v.Dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return os.NewSyscallError("syncfs", unix.Syncfs(int(d.Fd())))
}

// Restore mounts the file system again, which replays its journal. No process may use it meanwhile.
func (v *Volume) Restore() error {
	if err := v.unmount(); err != nil {
		return err
	}
	v.setOutage(Outage{})
	if v.kept != nil {
		v.file.Close() // the disk has lost it
		v.file = v.kept
		v.kept = nil
	}
	return v.mount()
}

// Close unmounts the file system and checks it for damage. If a process still uses the file system,
// Close detaches it, so that its directory can be removed.
func (v *Volume) Close() error {
	if v.limiter != nil {
		_ = v.Limit(Speed{}) // only saves time
		defer v.limiter.file.Close()
	}
	err := v.unmount()
	if err != nil {
		return errors.Join(err, os.NewSyscallError("umount", unix.Unmount(v.Dir, unix.MNT_DETACH)), v.file.Close())
	}
	check := kinds[v.kind.Type].check
	if check != nil && v.Outage().Began.IsZero() { // otherwise its journal was not replayed yet
		err = runTool(append(slices.Clone(check), v.file.Name()))
	}
	return errors.Join(err, v.file.Close())
}

func runTool(command []string) error {
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, out)
	}
	return nil
}

// errNotPrivate is why this process must not mount file systems. It is nil after PrivateMounts has
// succeeded.
var errNotPrivate = errors.New("a mount namespace: PrivateMounts was not called")

// originalMounts is the mount namespace that this process had before PrivateMounts.
var originalMounts *os.File

// PrivateMounts re-executes this program in its own mount namespace, so that no mount outlives the
// process. It must be the first call in TestMain. If it fails, it returns, and New skips each test
// with the reason.
func PrivateMounts() {
	const mark = "SNAKES_PRIVATE_MOUNTS"
	if fd, err := strconv.Atoi(os.Getenv(mark)); err == nil {
		unix.CloseOnExec(fd)
		originalMounts = os.NewFile(uintptr(fd), "mount namespace")
		errNotPrivate = os.Unsetenv(mark)
		return
	}
	// The thread is never unlocked, because after a later failure it has a different namespace from
	// the other threads.
	runtime.LockOSThread()
	original, err := unix.Open("/proc/self/ns/mnt", unix.O_RDONLY, 0) // stays open across execve
	if err == nil {
		err = os.NewSyscallError("unshare", unix.Unshare(unix.CLONE_NEWNS))
	}
	if err == nil {
		err = os.NewSyscallError("make mounts private", unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	}
	if err == nil {
		env := append(os.Environ(), mark+"="+strconv.Itoa(original))
		err = os.NewSyscallError("execve", unix.Exec("/proc/self/exe", os.Args, env))
	}
	errNotPrivate = fmt.Errorf("a mount namespace (it needs root, and in a container more than that): %w", err)
}
