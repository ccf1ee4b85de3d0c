package extent

import (
	"context"
	"runtime"
	"slices"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	fiemapIoctl = 0xc020660b // FS_IOC_FIEMAP
	// notPlain has the flags UNKNOWN, ENCODED and NOT_ALIGNED of an extent.
	notPlain = 0x2 | 0x8 | 0x100
)

// fiemap is the struct of that name in linux/fiemap.h, followed by one fiemap_extent.
type fiemap struct {
	_, length              uint64
	_, mapped, capacity, _ uint32
	_, physical, bytes     int64
	_                      [2]uint64
	flags                  uint32
	_                      [3]uint32
}

// withFile calls use with a descriptor of the file, unless it cannot be opened.
func withFile(path string, use func(fd int)) {
	const flags = unix.O_RDONLY | unix.O_CLOEXEC | unix.O_NONBLOCK
	fd, err := unix.Open(path, flags|unix.O_NOATIME, 0)
	if err == unix.EPERM { // only the owner of a file may keep its access time
		fd, err = unix.Open(path, flags, 0)
	}
	if err == nil {
		defer unix.Close(fd)
		use(fd)
	}
}

// Locate returns the first extent of a file. It reads only the directory and the inode.
func Locate(path string) (e Extent) {
	withFile(path, func(fd int) {
		m := fiemap{length: MaxFileBytes, capacity: 1}
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), fiemapIoctl, uintptr(unsafe.Pointer(&m)))
		if errno == 0 && m.mapped == 1 && m.flags&notPlain == 0 {
			e = Extent{m.physical, m.physical + m.bytes}
		}
	})
	return e
}

// IsCold reports whether the start of a file is known to be missing from the page cache. It may start to load it.
//
// btrfs keeps a small file in its metadata, so opening the file already loads it. A file therefore also counts as cold
// if this thread has read from a device meanwhile.
func IsCold(path string) (isCold bool) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := countBlocksRead()
	withFile(path, func(fd int) {
		_, err := unix.Preadv2(fd, [][]byte{{0}}, 0, unix.RWF_NOWAIT)
		isCold = err == unix.EAGAIN
	})
	return isCold || countBlocksRead() > before
}

// countBlocksRead returns how many blocks this thread has requested from devices, or 0 if the kernel does not count.
func countBlocksRead() int64 {
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_THREAD, &usage) // fails only for invalid arguments
	return int64(usage.Inblock)
}

// readFile reads a whole file through buffer, until ctx is done. It must not update the access time, because writing
// the inodes of many files would stall the syncs of the journal.
func readFile(ctx context.Context, path string, buffer []byte) {
	withFile(path, func(fd int) {
		for n := len(buffer); n == len(buffer) && ctx.Err() == nil; {
			n, _ = unix.Read(fd, buffer) // -1 after an error
		}
	})
}

// cannotMap is set once a file could not be mapped. The failed call may have left a hole that another thread has
// reused, so the area can never be unmapped. The flag keeps the process from losing further areas.
var cannotMap atomic.Bool

// readRuns loads files into the page cache. The kernel holds requests back for merging only during one system call
// (blk_start_plug in mm/madvise.c), so the files are mapped into one area for a single madvise(2). The area is never
// accessed, so a truncated file causes no signal.
func readRuns(runs [][]string) (isLoaded bool) {
	if cannotMap.Load() {
		return false
	}
	paths := slices.Concat(runs...)
	area, err := unix.Mmap(-1, 0, len(paths)*MaxFileBytes, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return false
	}
	for i, path := range paths {
		withFile(path, func(fd int) {
			slot := unsafe.Pointer(&area[i*MaxFileBytes])
			_, err = unix.MmapPtr(fd, 0, slot, MaxFileBytes, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_FIXED)
		})
		if err != nil {
			cannotMap.Store(true)
			return false
		}
	}
	_ = unix.Madvise(area, unix.MADV_WILLNEED)
	_ = unix.Munmap(area)
	for _, run := range runs {
		withFile(run[len(run)-1], func(fd int) { _, _ = unix.Pread(fd, []byte{0}, 0) }) // waits for the request
	}
	return true
}
