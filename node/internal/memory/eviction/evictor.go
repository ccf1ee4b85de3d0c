package eviction

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// tickInterval is how often a node looks for new caches, and for an excess in each cache.
const tickInterval = 100 * time.Millisecond

// Store is the index of this node. Package disk implements it and documents its methods.
type Store interface {
	Usage(prefix string) disk.Usage
	Footprint(prefix string) index.Footprint
	Sample(prefix string, except []string, size int) (entries []replication.Entry, isComplete bool)
	SampleExpiring(prefix string, except []string, size int) (entries []replication.Entry, isComplete bool)
}

// Pages finds the pages of large collections. Package engine implements it and documents its methods.
type Pages interface {
	TreeOf(key string) string
	Garbage(prefix string) (trees []string)
}

// Config configures an Evictor. Fields are required unless noted otherwise.
type Config struct {
	Store Store
	Pages Pages
	// Scopes returns the scopes of the current tokens.
	Scopes func() []token.Scope
	// Delete deletes the given versions, and returns how many of them were still current.
	Delete func(ctx context.Context, entries []replication.Entry) (deleted int, _ error)
	// TrimHistory deletes revisions of the keys with a prefix to free the given disk space, and reports whether they
	// were enough. It may be nil.
	TrimHistory func(ctx context.Context, prefix string, bytes int64) bool
	// MemoryTarget returns the memory that the live keys of each cache may take.
	MemoryTarget func() int64
	// IsSynced reports whether the store has caught up with the other members.
	IsSynced func() bool
	// IsMember reports whether this node counts toward quorums. The memory of other nodes causes no eviction.
	IsMember func() bool
	// CheckMembers returns why the members cannot evict the keys of a scope, or nil.
	CheckMembers func(token.Scope) error
	Logger       hclog.Logger
}

// Evictor runs the caches of a node. It is safe for concurrent use.
type Evictor struct {
	cfg Config

	mu     sync.Mutex        // guards caches
	caches map[string]*Cache // by prefix; entries outlive their tokens, so that counters never fall
}

// New returns an Evictor. The caller must call Run.
func New(cfg Config) *Evictor { return &Evictor{cfg: cfg, caches: make(map[string]*Cache)} }

// Cache returns the cache with a prefix. It is idle unless a token with that scope has eviction.
func (e *Evictor) Cache(prefix string) *Cache {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.caches[prefix] == nil {
		e.caches[prefix] = &Cache{cfg: &e.cfg, prefix: prefix, requests: make(chan chan bool)}
	}
	return e.caches[prefix]
}

// Run evicts keys until ctx is done.
func (e *Evictor) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for ok := true; ok; ok = sleep.For(ctx, tickInterval) == nil {
		for _, s := range e.cfg.Scopes() {
			if !s.Evicts {
				continue
			}
			if c := e.Cache(s.Prefix); !c.isRunning.Swap(true) {
				running.Go(func() {
					defer c.isRunning.Store(false)
					c.run(ctx)
				})
			}
		}
	}
}

// Stats returns the scope with a prefix if it is a cache, and how many keys this node has evicted from it
// and from the caches within it.
func (e *Evictor) Stats(prefix string) (cache token.Scope, evicted uint64) {
	cache, _ = e.cfg.findCache(prefix)
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.caches {
		if strings.HasPrefix(c.prefix, prefix) {
			evicted += c.evicted.Load()
		}
	}
	return cache, evicted
}

// findCache returns the scope with a prefix, and whether it has eviction.
func (cfg *Config) findCache(prefix string) (token.Scope, bool) {
	scopes := cfg.Scopes()
	i := slices.IndexFunc(scopes, func(s token.Scope) bool { return s.Prefix == prefix && s.Evicts })
	if i < 0 {
		return token.Scope{}, false
	}
	return scopes[i], true
}
