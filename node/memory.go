package node

import (
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/api"
)

// memoryBudget divides a node's memory among its uses. It does not cover the index, which
// indexLimit bounds, or connections, which are limited in number.
type memoryBudget struct {
	cacheBytes int64 // size of the value cache
	// bodyBytes applies separately to each of three pools: client request bodies, client response
	// bodies, and bodies between nodes.
	bodyBytes int64
	// writeBytes limits the values that are queued for the local store, and separately those that
	// are queued for each peer.
	writeBytes int64
	watches    int64 // maximum number of watches
}

// Each budget is a fraction of the available memory, and some have a cap above which more memory
// does not help. The fractions are small because small machines also run other programs, because
// the garbage collector doubles the heap, and because a value exists in several copies while it is
// written: as received, in the journal, and in the request to each peer.
const (
	cacheFraction = 16
	bodyFraction  = 16
	writeFraction = 32
	watchFraction = 8
	dirtyFraction = 8 // for disk.Config.DirtyBytes
	maxBodyBytes  = 128 << 20
	maxWriteBytes = 64 << 20
	// maxAdmittedBytes is enough to saturate the disks and the network, which process 4 MiB at a
	// time. Additional writes would only queue, each with several copies of its value.
	maxAdmittedBytes = 16 << 20
)

// admittedBytes returns the limit for the total size of client writes in progress. It never exceeds
// writeBytes, so that admitted writes do not wait for memory. Within that bound, it leaves room for
// other writes alongside a value of the maximum size.
func (b memoryBudget) admittedBytes(maxValue int64) int64 {
	return min(b.writeBytes, max(maxAdmittedBytes, 2*maxValue))
}

// divideMemory returns the budget for the given number of bytes of memory.
func divideMemory(memory int64) memoryBudget {
	return memoryBudget{
		cacheBytes: max(1, memory/cacheFraction), // 0 would mean the default of package disk
		bodyBytes:  min(memory/bodyFraction, maxBodyBytes),
		writeBytes: min(memory/writeFraction, maxWriteBytes),
		watches:    memory / watchFraction / api.WatchBytes,
	}
}

// baseBytes is the approximate memory use of a node without keys or clients.
const baseBytes = 16 << 20

// indexLimit returns the number of bytes that the index of keys and tombstones may use. The rest of
// the memory is for the budget, for garbage, and for the list of all keys that a joining node
// pulls. With long keys, that list is nearly as large as the index.
func indexLimit(memory int64) int64 { return max((memory-baseBytes)/5*2, memory/4) }

// checkpointBytes lowers the default checkpoint size on a small machine, because a restart needs
// memory for every value that was written since the last checkpoint.
func checkpointBytes(configured, memory int64) int64 {
	if configured != DefaultCheckpointBytes {
		return configured
	}
	return min(configured, max(memory/dirtyFraction, disk.MinCheckpointBytes))
}

// processBudget returns the budget for the memory that this process may use.
func processBudget() memoryBudget { return divideMemory(processMemory()) }

// processMemory returns the memory that this process may use.
func processMemory() int64 {
	provider := memlimit.ApplyFallback(memlimit.FromCgroup, memlimit.FromSystem)
	return availableMemory(provider, debug.SetMemoryLimit(-1)) // a negative argument only reads the limit
}

// availableMemory returns the memory of the cgroup or the machine, capped at limit (GOMEMLIMIT). If
// provider fails, it assumes the amount that yields the default cache size of package disk.
func availableMemory(provider memlimit.Provider, limit int64) int64 {
	memory, err := provider()
	if err != nil {
		memory = disk.DefaultCacheBytes * cacheFraction
	}
	return int64(min(memory, uint64(limit), math.MaxInt64))
}
