package tuning

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// maxBallast is the size of the heap ballast, unless the memory limit is low.
	maxBallast = 8 << 20
	// minHeadroom is how much a node with a small heap may allocate between two garbage
	// collections. The smallest heaps get less, because gcPercent never exceeds 100.
	minHeadroom = 12 << 20
	// maxHeadroom is the same for a node that allocates quickly, unless its memory limit is low.
	maxHeadroom = 64 << 20
	// limitShare is the part of the memory limit that the ballast or that headroom may take, as a divisor.
	limitShare = 64
	// busyInterval is the time between two collections that the headroom of a busy node aims for.
	busyInterval = time.Second
	// percentStep is the granularity of the GC percentage, because each change briefly stops the
	// process.
	percentStep = 5
	// burstBytes is kept between the heap goal and the memory limit. It covers the runtime's own
	// memory, and what a script or a few large values allocate while a collection is running.
	burstBytes = 80 << 20
	// minPercent bounds the CPU time that is spent to keep burstBytes free.
	minPercent = 30
)

// tuneCollector makes garbage collection less frequent while the heap is small, and requests large
// pages once it is large. It must be called once, after limitMemory.
//
// Go collects each time as much has been allocated as is in use (https://go.dev/doc/gc-guide). A
// busy node with few keys would collect a dozen times a second, which takes a fifth of its CPU
// time. The ballast prevents that: the collector counts it, but it is never touched, so it takes no
// physical memory. As the heap grows, a lower GC percentage cancels the ballast, unless GOGC is
// set.
//
// A high percentage without a ballast would also work while the heap is stable. But the percentage
// is adjusted only some time after a collection, so a growing heap would overshoot. It therefore
// exceeds 100 only on a busy node whose memory limit is many times the size of its heap.
func tuneCollector() {
	limit := debug.SetMemoryLimit(-1) // a negative limit changes nothing
	ballast := make([]byte, min(maxBallast, limit/limitShare))
	adjusts := os.Getenv("GOGC") == ""
	hugePages := canUseHugePages()
	current := 100
	headroom := int64(0)
	var collectedAt time.Time
	afterEachCollection(func() {
		live := liveHeap()
		headroom = busyHeadroom(headroom, time.Since(collectedAt), limit)
		collectedAt = time.Now()
		percent := min(gcPercent(live, uint64(len(ballast))), maxPercent(int64(live), limit))
		percent = max(percent, int(100*headroom/int64(live+1))/percentStep*percentStep)
		if adjusts && percent != current {
			debug.SetGCPercent(percent)
			current = percent
		}
		if hugePages {
			growHeapInHugePages()
		}
		runtime.KeepAlive(ballast)
	})
}

// busyHeadroom returns how much a node may allocate before its next collection, or 0 if minHeadroom
// is enough. last is the previous result, and interval the time between the last two collections.
// The result at most doubles, so that a short burst changes little.
func busyHeadroom(last int64, interval time.Duration, limit int64) int64 {
	growth := min(2, busyInterval.Seconds()/max(interval, time.Millisecond).Seconds())
	headroom := min(int64(growth*float64(max(last, minHeadroom))), maxHeadroom, limit/limitShare)
	if headroom <= minHeadroom {
		return 0
	}
	return headroom
}

// gcPercent returns the GC percentage that lets the heap grow by minHeadroom, or by its size
// without the ballast if that is more. It is at most 100, Go's default. live includes the ballast.
func gcPercent(live, ballast uint64) int {
	if live <= ballast {
		return 100
	}
	percent := int(min(100, 100*max(live-ballast, minHeadroom)/live))
	return (percent + percentStep/2) / percentStep * percentStep
}

// maxPercent returns the highest GC percentage that leaves room for a burst below the memory limit.
// Go's limit alone is not enough on a small node, because the heap can overshoot it by 40 MiB.
func maxPercent(live, limit int64) int {
	room := limit - min(burstBytes, limit/8*3) - live
	if room >= live {
		return 100
	}
	return max(minPercent, int(100*room/live)/percentStep*percentStep)
}

// liveHeap returns the bytes that were in use at the last collection.
func liveHeap() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// afterEachCollection calls f soon after each garbage collection. The calls never overlap.
func afterEachCollection(f func()) {
	// The object is a pointer, because one without pointers may share its memory with others, see
	// runtime.AddCleanup.
	runtime.AddCleanup(new(*byte), func(struct{}) {
		go func() {
			f()
			afterEachCollection(f)
		}()
	}, struct{}{})
}
