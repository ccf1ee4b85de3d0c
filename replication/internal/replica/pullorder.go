package replica

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
)

const (
	// minOrderedKeys is the number of keys from which a copy is read in disk order.
	minOrderedKeys = 2048
	// Finding that order takes a while. A page waits for it for orderWait, and otherwise has only earlyPageKeys, which
	// keep the receiver from timing out.
	orderWait     = 2 * time.Second
	earlyPageKeys = 16
)

// pullKeys assigns the keys of a pull to positions. A key never moves once its position has been requested. It is safe
// for concurrent use.
type pullKeys struct {
	sorted []string
	// done is closed when the order is final, and cancel hastens that. Both are nil if the keys stay sorted.
	done   chan struct{}
	cancel context.CancelFunc

	mu    sync.Mutex // guards the fields below
	fixed int        // the number of positions that stay in key order
	rest  []int32    // the indexes of the keys at the other positions; nil while those are in key order too
}

// reorder starts to put the keys into disk order. It must be called before any other method.
func (k *pullKeys) reorder(store kv.OrderedStore) {
	ctx, cancel := context.WithCancel(context.Background())
	k.cancel = cancel
	k.done = make(chan struct{})
	// Heads stay ahead of the data, because they show the receiver which databases exist.
	k.fixed, _ = slices.BinarySearch(k.sorted, kv.HeadPrefix)
	for k.fixed < len(k.sorted) && strings.HasPrefix(k.sorted[k.fixed], kv.HeadPrefix) {
		k.fixed++
	}
	go func() { // ends with the pull at the latest
		defer close(k.done)
		order := store.DiskOrder(ctx, k.sorted)
		k.mu.Lock()
		defer k.mu.Unlock()
		k.rest = slices.DeleteFunc(order, func(i int32) bool { return int(i) < k.fixed })
	}()
}

// awaitOrder waits for at most orderWait, and reports whether the order is final.
func (k *pullKeys) awaitOrder() bool {
	if k.done == nil {
		return true
	}
	select {
	case <-k.done:
		return true
	case <-time.After(orderWait):
		return false
	}
}

// at returns up to count keys, starting at a valid position. The caller must not modify them.
func (k *pullKeys) at(from, count int) (keys []string, isDiskOrder bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	end := min(from+count, len(k.sorted))
	if k.rest == nil {
		k.fixed = max(k.fixed, end)
		return k.sorted[from:end], false
	}
	keys = slices.Clone(k.sorted[from:end])
	for i := max(from, k.fixed); i < end; i++ {
		keys[i-from] = k.sorted[k.rest[i-k.fixed]]
	}
	return keys, true
}

func (k *pullKeys) close() {
	if k.cancel != nil {
		k.cancel()
	}
}
