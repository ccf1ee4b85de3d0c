package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// minLargeHeap is the heap size from which on large pages are used. They bring no measurable gain
	// below.
	minLargeHeap = 64 << 20
	// largeHeapShare is the part of the memory limit up to which large pages are used. When Go returns
	// a part of a large page, the kernel may fill it again (khugepaged/max_ptes_none), and a node with
	// little memory must not run out of it because of that.
	largeHeapShare = 4
	// largePageSize is the size on most machines. With larger ones the kernel uses what fits.
	largePageSize = 2 << 20
)

// canUseLargePages reports whether no limit counts memory that is allocated but not used yet, see
// proc_sys_vm(5) and getrlimit(2). growHeapInLargePages allocates more of it than Go would.
func canUseLargePages() bool {
	overcommit, _ := os.ReadFile("/proc/sys/vm/overcommit_memory") // exists wherever large pages do
	var space unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_AS, &space)
	return err == nil && space.Cur == unix.RLIM_INFINITY && !strings.HasPrefix(string(overcommit), "2")
}

// growHeapInLargePages makes Linux use large pages for the heap where it grows. Linux does that for
// all programs where /sys/kernel/mm/transparent_hugepage/enabled is "always". A node with many keys
// reads memory at random addresses, and with small pages the processor often has to read page tables
// from memory, too. With a million keys a node serves a fifth to a quarter more with large pages.
//
// Go's runtime requests none for the heap, but each garbage collection sets a goal for its size. If
// the heap lacks the free space to reach that goal, this function allocates all that is missing as one
// object, which is garbage afterwards.
func growHeapInLargePages() {
	missing := missingHeap()
	if missing == 0 {
		return
	}
	// Without this, the object would count as in use, and the next goal would be higher.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var object strings.Builder // does not set its memory to zero, so that no page of it is touched
	object.Grow(missing)
	object.WriteByte(0)
	start := uintptr(unsafe.Pointer(unsafe.StringData(object.String())))
	first := start &^ (largePageSize - 1)
	// the node works without, too
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, first, start+uintptr(object.Cap())-first, unix.MADV_HUGEPAGE)
	runtime.KeepAlive(&object)
}

// missingHeap returns how many bytes the heap has to grow to reach its goal. It returns 0 if free
// space is enough, or if the goal is outside the sizes for which large pages are used.
func missingHeap() int {
	sizes := []metrics.Sample{
		{Name: "/gc/heap/goal:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(sizes)
	size := func(i int) uint64 { return sizes[i].Value.Uint64() }
	goal := size(0)
	used := size(1) + size(2)
	free := size(3) + size(4)
	limit := uint64(debug.SetMemoryLimit(-1)) / largeHeapShare // a negative limit changes nothing
	if goal < minLargeHeap || goal > limit || goal <= used+free {
		return 0
	}
	return int(goal - used) // more than free, so that the memory is new
}
