package tuning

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
	// minLargeHeap is the smallest heap that uses huge pages. Smaller heaps gain nothing
	// measurable.
	minLargeHeap = 64 << 20
	// largeHeapShare divides the memory limit to give the largest heap that uses huge pages. When
	// Go releases part of a huge page, the kernel may refill it (khugepaged/max_ptes_none), which
	// must not exhaust the memory of a small node.
	largeHeapShare = 4
	// hugePageSize is the huge page size of most machines. With a larger size, the kernel uses the
	// pages that fit in the range.
	hugePageSize = 2 << 20
)

// canUseHugePages reports whether untouched memory is free of charge: overcommit is allowed and
// the address space is unlimited; see proc_sys_vm(5) and getrlimit(2). growHeapInHugePages
// reserves more such memory than Go would.
func canUseHugePages() bool {
	overcommit, _ := os.ReadFile("/proc/sys/vm/overcommit_memory") // exists wherever huge pages do
	var space unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_AS, &space)
	return err == nil && space.Cur == unix.RLIM_INFINITY && !strings.HasPrefix(string(overcommit), "2")
}

// growHeapInHugePages requests transparent huge pages for the next growth of the heap, as Linux
// does for every process if /sys/kernel/mm/transparent_hugepage/enabled is "always". A node with
// many keys accesses memory randomly, which causes many TLB misses with small pages. With a million
// keys, huge pages increase throughput by 20% to 25%.
//
// The Go runtime does not request huge pages for the heap, but each collection sets a heap goal. If
// the free space is not enough to reach that goal, this function allocates the remainder as one
// temporary object and calls madvise on it.
func growHeapInHugePages() {
	missing := missingHeap()
	if missing == 0 {
		return
	}
	// Suspend collection, because a live object would raise the next goal.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var object strings.Builder // does not zero its memory, so no page is touched
	object.Grow(missing)
	object.WriteByte(0)
	start := uintptr(unsafe.Pointer(unsafe.StringData(object.String())))
	first := start &^ (hugePageSize - 1)
	// Errors are ignored, because huge pages are only an optimization.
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
