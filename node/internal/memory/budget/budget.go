package budget

import (
	"cmp"
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/osinfo"
)

const (
	// WatchBytes is the approximate memory usage of a watch, including its connection.
	WatchBytes = 32 << 10
	// BaseBytes is the approximate memory usage of a node without keys or clients.
	BaseBytes     = 16 << 20
	cacheFraction = 16
	unlimited     = math.MaxInt64
)

// Budget is the division of a node's memory. All sizes are in bytes.
type Budget struct {
	// Memory is the amount that was divided.
	Memory int64

	// Index holds the keys and tombstones.
	Index int64
	// Databases is the working memory of all databases.
	Databases int64
	// Watches holds the open watches, which take WatchBytes each.
	Watches int64

	// Cache holds values. The store uses up to half as much again for recently written values.
	Cache int64
	// Dirty tracks the records whose files are out of date.
	Dirty int64
	// Bodies applies separately to client requests, client responses and traffic between nodes.
	Bodies int64
	// ReadAhead holds Redis pipelines whose clients are not reading yet, and the bodies of /-/redis.
	ReadAhead int64
	// Queue applies separately to the writes that wait for the local store and for each peer.
	Queue int64
	// PubSub applies separately to subscriptions, unread messages, messages in transit and client-side caching.
	PubSub int64
	// Scripts holds the data of running scripts.
	Scripts int64
	// ScriptCache holds the source and the compiled code of scripts.
	ScriptCache int64
}

// share describes a field of Budget that shrinks if memory is short.
type share struct {
	name     string // the label of the metric
	size     *int64
	fraction int64   // divides the memory to give the preferred size
	ceiling  int64   // the size above which more memory does not help
	copies   float64 // how many pools have this size
}

func (b *Budget) flexibleShares() []share {
	return []share{
		{"cache", &b.Cache, cacheFraction, unlimited, 1.5},
		{"dirty", &b.Dirty, 8, 1 << 30, 1},
		{"bodies", &b.Bodies, 16, 128 << 20, 3},
		{"read-ahead", &b.ReadAhead, 32, 128 << 20, 1},
		{"waiting", &b.Queue, 32, 64 << 20, 3}, // the queues of further peers hold the same values
		{"pubsub", &b.PubSub, 16, 128 << 20, 4},
		{"scripts", &b.Scripts, 16, 256 << 20, 1},
		{"script-cache", &b.ScriptCache, 16, 52 << 20, 1},
	}
}

// Divide returns the budget for the given amount of memory. The flexible shares get their preferred
// sizes if those fit next to the fixed ones. Otherwise they all shrink by the same factor.
func Divide(memory int64) Budget {
	b := Budget{
		Memory:    memory,
		Index:     max((memory-BaseBytes)/5*2, memory/4),
		Databases: max(1, memory/100*8),
		Watches:   min(memory/8, 8192*WatchBytes), // a node has no more connections
	}
	shares := b.flexibleShares()
	preferred := 1.0
	for _, s := range shares {
		*s.size = min(memory/s.fraction, s.ceiling)
		preferred += float64(*s.size) * s.copies
	}
	available := memory - min(BaseBytes, memory/4) - b.Index - b.Databases - b.Watches
	factor := min(1, float64(available)/preferred)
	for _, s := range shares {
		*s.size = max(1, int64(float64(*s.size)*factor)) // zero would select a default
	}
	return b
}

// Shares returns the size of each share by the label of its metric.
func (b Budget) Shares() map[string]int64 {
	sizes := map[string]int64{"index": b.Index, "atomic": b.Databases, "watches": b.Watches}
	for _, s := range b.flexibleShares() {
		sizes[s.name] = *s.size
	}
	return sizes
}

// WithSettings returns b adjusted for --cache-size, unless that is zero, and for --max-value. Either
// may raise the total above the memory.
func (b Budget) WithSettings(cacheSize, maxValue int64) Budget {
	b.Cache = cmp.Or(cacheSize, b.Cache)
	b.PubSub = max(b.PubSub, 4*maxValue) // a few messages of the maximum size must fit
	return b
}

// CheckpointBytes returns the default checkpoint size. It is lower on a small machine, because a
// restart needs memory for every value that was written since the last checkpoint. It is not a share,
// because no requests are served at that time.
func (b Budget) CheckpointBytes() int64 {
	return min(disk.DefaultCheckpointBytes, max(b.Memory/8, disk.MinCheckpointBytes))
}

// ReplyLoans returns the size by which the replies to Redis writes may exceed Bodies, because a committed write cannot
// wait for memory. It is not a share, because only slow clients keep it in use.
func (b Budget) ReplyLoans() int64 { return b.Memory / 8 }

// TransactionCommands returns the maximum number of commands in a Redis transaction.
func (b Budget) TransactionCommands() int64 { return min(max(100_000, b.Memory/(4<<10)), 1<<19) }

// ProcessMemory returns the memory that this process may use.
func ProcessMemory() int64 {
	provider := func() (uint64, error) { return osinfo.Memory("/proc/meminfo") }
	limit := debug.SetMemoryLimit(-1) // a negative argument only reads the limit
	return availableMemory(provider, limit)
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
