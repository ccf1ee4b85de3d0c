package kv

import "context"

// OrderedStore is a Store that reads many records faster in the order of its disk.
type OrderedStore interface {
	// DiskOrder returns the indexes of keys in that order, or nil if it has no benefit or ctx is done.
	DiskOrder(ctx context.Context, keys []string) []int32
	// ReadAdjacent speeds up the next Get of keys, which are in that order.
	ReadAdjacent(keys []string)
	// CreateStaging creates a temporary file for size bytes, which the store closes if it needs the space.
	CreateStaging(size int64) (Scratch, error)
}

// WarmingStore is a Store that loads its files after a reboot.
type WarmingStore interface {
	// YieldToWarmUp waits until a read of an uncached key should use the disk. done must be called after that read.
	YieldToWarmUp() (done func())
}
