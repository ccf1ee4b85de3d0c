package node

import (
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/api"
)

// memoryBudget limits what a node uses memory for, in bytes. The index, which indexLimit
// bounds, and connections, which are limited in number, come on top.
type memoryBudget struct {
	cacheBytes int64 // values that are in files, too
	// bodyBytes is for bodies of requests by clients, the same again for responses to clients, and
	// the same again for bodies between nodes.
	bodyBytes int64
	// writeBytes is for values that wait for the store of this node, and the same again for each
	// other node.
	writeBytes int64
	watches    int64 // their number
}

// Fractions of the memory, and upper limits above which more is of no use. They are small because
// small machines run other programs, too, because the garbage collector needs as much again, and
// because a value is in memory several times while it is written: as received, as in the journal,
// and as sent to each other node.
const (
	cacheFraction = 16
	bodyFraction  = 16
	writeFraction = 32
	watchFraction = 8
	dirtyFraction = 8 // for disk.Config.DirtyBytes
	maxBodyBytes  = 128 << 20
	maxWriteBytes = 64 << 20
	// maxAdmittedBytes keeps the disks and links busy, which take 4 MiB at a time. Further writes would
	// only queue, with several copies of their values.
	maxAdmittedBytes = 16 << 20
)

// admittedBytes returns how many bytes of writes are accepted from clients at a time. It does not exceed
// writeBytes, so that accepted writes never wait for memory. Within that, it leaves space for other writes
// next to one of the largest size.
func (b memoryBudget) admittedBytes(maxValue int64) int64 {
	return min(b.writeBytes, max(maxAdmittedBytes, 2*maxValue))
}

// divideMemory returns the budget for an amount of memory.
func divideMemory(memory int64) memoryBudget {
	return memoryBudget{
		cacheBytes: max(1, memory/cacheFraction), // 0 would mean the default of package disk
		bodyBytes:  min(memory/bodyFraction, maxBodyBytes),
		writeBytes: min(memory/writeFraction, maxWriteBytes),
		watches:    memory / watchFraction / api.WatchBytes,
	}
}

// baseBytes is about what a node without keys and clients needs.
const baseBytes = 16 << 20

// indexLimit returns how much of the memory the index of keys and tombstones may take. The rest is for
// the budget, for garbage, and for the list of all keys that a joining node pulls. With long keys, that
// list is nearly as large as the index.
func indexLimit(memory int64) int64 { return max((memory-baseBytes)/5*2, memory/4) }

// checkpointBytes lowers the default checkpoint size on a small machine, because a restart needs memory for
// each value that was written since the last checkpoint.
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
	return availableMemory(provider, debug.SetMemoryLimit(-1)) // negative: reads the limit
}

// availableMemory returns the memory of the control group or the machine, or limit, which is
// GOMEMLIMIT, if that is less. If the first is unknown, it returns the memory for which the default
// cache of package disk is meant.
func availableMemory(provider memlimit.Provider, limit int64) int64 {
	memory, err := provider()
	if err != nil {
		memory = disk.DefaultCacheBytes * cacheFraction
	}
	return int64(min(memory, uint64(limit), math.MaxInt64))
}
