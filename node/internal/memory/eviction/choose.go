package eviction

import (
	"slices"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

const (
	// headroomFraction is the part of a size limit that eviction keeps free, so that writes rarely wait.
	headroomFraction = 20
	// samplesPerVictim is how many keys are sampled for each that is evicted.
	samplesPerVictim = 16
	// minSample is the size of the smallest sample. A cache with fewer than twice as many keys is evicted in
	// exact order.
	minSample = 1024
	// maxBatch and maxBatchBytes limit one step. A transaction reads each value that it deletes.
	maxBatch      = 512
	maxBatchBytes = 16 << 20
)

// excess is what a cache has to lose.
type excess struct {
	diskBytes, memoryBytes int64
	// keys estimates the number of keys that have this size.
	keys int64
	// isDue is set if the excess fills half of a batch, or half of the headroom. Smaller steps would cost as much,
	// and in a database each is a commit that competes with those of other nodes.
	isDue bool
	// isAboveLimit is set if the excess is larger than the headroom.
	isAboveLimit bool
	// isUnevictable is set if the keys of narrower scopes alone fill the size limit. Evicting the others would
	// only empty the cache, so there is no excess of disk space.
	isUnevictable bool
	// lacksVolatile is set if there is an excess, but none of the keys has the TTL that their eviction needs.
	lacksVolatile bool
}

func (e excess) exists() bool { return e.diskBytes > 0 || e.memoryBytes > 0 }

// measure returns the excess of a cache in this node's store. Pages that are waiting for a sweep do not count.
func (cfg *Config) measure(scope token.Scope) excess {
	if e := cfg.addExcess(excess{}, scope); !e.exists() {
		return e
	}
	// The garbage is measured first, so that a concurrent sweep cannot make the excess look larger.
	var e excess
	for _, tree := range cfg.Pages.Garbage(scope.Prefix) {
		cfg.subtractTree(&e, tree)
	}
	return cfg.addExcess(e, scope)
}

// addExcess adds the excess of all records in a scope to e, and sets the other fields from the sum.
func (cfg *Config) addExcess(e excess, scope token.Scope) excess {
	all := cfg.Store.Usage(scope.Prefix)
	own := all
	memory := cfg.Store.Footprint(scope.Prefix).ValueBytes
	for _, prefix := range scope.Narrower {
		own = own.Minus(cfg.Store.Usage(prefix))
		memory -= cfg.Store.Footprint(prefix).ValueBytes
	}
	memoryTarget := cfg.MemoryTarget()
	if cfg.IsMember() {
		e.memoryBytes += memory - memoryTarget
	}
	// Whole blocks are kept free, so that a limit of a few blocks can hold as many keys.
	block := disk.FileBytes("", 0)
	headroom := scope.MaxSize / headroomFraction / block * block
	if target := scope.MaxSize - headroom; scope.MaxSize != 0 {
		e.isUnevictable = all.Bytes-own.Bytes >= target
		if !e.isUnevictable {
			e.diskBytes += all.Bytes - target
		}
	}
	e.lacksVolatile = scope.OnlyVolatile && own.Expiring == 0 && e.exists()
	e.isAboveLimit = e.diskBytes > headroom || e.memoryBytes > memoryTarget/headroomFraction
	if own.Keys > 0 {
		e.keys = 1 + max(e.diskBytes/max(1, own.Bytes/own.Keys), e.memoryBytes/max(1, memory/own.Keys))
	}
	e.isDue = e.keys > maxBatch/2 || e.diskBytes > headroom/2 || e.memoryBytes > memoryTarget/headroomFraction/2
	return e
}

// subtractTree subtracts the pages with a prefix from e. A sweep deletes them some time after their key.
func (cfg *Config) subtractTree(e *excess, tree string) {
	e.diskBytes -= cfg.Store.Usage(tree).Bytes
	e.memoryBytes -= cfg.Store.Footprint(tree).ValueBytes
}

// choose returns the next keys to evict, and the excess that remains without them. The keys that were written or
// renewed longest ago go first.
func (cfg *Config) choose(scope token.Scope, e excess) (victims []replication.Entry, rest excess) {
	size := max(minSample, samplesPerVictim*int(min(e.keys, maxBatch)))
	takeSample := cfg.Store.Sample
	if scope.OnlyVolatile {
		takeSample = cfg.Store.SampleExpiring
	}
	sample, isComplete := takeSample(scope.Prefix, scope.Narrower, size)
	slices.SortFunc(sample, func(a, b replication.Entry) int { return a.Version.Compare(b.Version) })
	limit := maxBatch
	if !isComplete {
		limit = min(limit, 1+len(sample)/samplesPerVictim)
	}
	valueBytes := int64(0)
	for _, victim := range sample {
		if !e.exists() || len(victims) == limit || valueBytes >= maxBatchBytes {
			break
		}
		victims = append(victims, victim)
		valueBytes += victim.Size
		e.diskBytes -= disk.FileBytes(victim.Key, victim.Size)
		e.memoryBytes -= index.EntryBytes(victim.Key, victim.Meta)
		if !victim.Version.IsWriteBack() { // only databases have pages
			continue
		}
		if tree := cfg.Pages.TreeOf(victim.Key); tree != "" {
			cfg.subtractTree(&e, tree)
		}
	}
	return victims, e
}
