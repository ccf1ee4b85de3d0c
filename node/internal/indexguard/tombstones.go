package indexguard

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

const (
	// tombstoneWeight limits the tombstones of a scope to this multiple of the free index memory.
	// One scope can then take 4/5 of what live keys leave.
	tombstoneWeight = 4
	// protectedFraction is the last part of the index, which only scopes with negligible tombstones
	// may use. Otherwise several scopes in turn could each take 4/5 of the rest, and leave nothing.
	protectedFraction = 16
	// negligibleFraction is the fraction of the index limit up to which a scope is never blamed for
	// its tombstones.
	negligibleFraction = 100
	// writesPerMeasurement is how many writes are admitted between two measurements while memory is
	// short. On a small node, a fast client could otherwise use up the rest between two updates.
	writesPerMeasurement = 1024
)

// tombstoneGuard keeps the tombstones of one application from filling the index. It rejects new
// keys in the scopes whose tombstones take too much memory, before keyGuard rejects them in all
// scopes.
//
// A tombstone does not record who caused it, and expiry has no client at all. It therefore counts
// for the innermost scope of a write token that contains its key. Keys outside all scopes form one
// further scope. Rejecting new keys is sufficient, because deleting a key or letting it expire
// takes no more memory than the key did. It is safe for concurrent use.
type tombstoneGuard struct {
	limit int64 // of the whole index, in bytes
	store interface {
		IndexMemory() index.Memory
		IndexGrowth(key string) (isNew, allocates bool)
		TombstoneMemory(prefix string) (count, bytes int64)
	}
	tokens *atomic.Pointer[token.Set] // holds nil if the node has no tokens
	logger hclog.Logger

	// isShort is set while all tombstones together take more memory than is free.
	isShort   atomic.Bool
	writes    atomic.Uint64 // counted while isShort is set
	measuring sync.Mutex
	scopes    atomic.Pointer[[]scopeTombstones] // sorted by prefix; nil unless isShort is set
}

// scopeTombstones describes the tombstones of one scope, without those of the scopes within it.
type scopeTombstones struct {
	prefix       string
	tokens       []string // the labels of its write tokens, sorted
	count, bytes int64
	// rejection is the error for new keys that make the index allocate memory, or nil. If
	// rejectsAll is set, it also applies to those that can reuse the memory of a removed key.
	rejection  error
	rejectsAll bool
}

// update measures the tombstones and decides in which scopes new keys are rejected. It returns
// immediately if another call is doing that.
func (g *tombstoneGuard) update() {
	if !g.measuring.TryLock() {
		return
	}
	defer g.measuring.Unlock()
	m := g.store.IndexMemory()
	free := g.limit - m.Used
	allocatable := min(free, g.limit+g.limit/reserveFraction-m.Used-m.Reusable)
	_, total := g.store.TombstoneMemory("")
	g.isShort.Store(total > allocatable)
	if total <= allocatable {
		g.scopes.Store(nil)
		return
	}
	scopes := g.measureScopes()
	before := g.loadScopes()
	for i := range scopes {
		s := &scopes[i]
		if len(scopes) == 1 || s.bytes <= g.allowance(allocatable) {
			continue
		}
		s.rejectsAll = s.bytes > g.allowance(free)
		s.rejection = errkind.Errorf(replication.ErrMemoryFull,
			"New keys of %s are rejected, because its deleted and expired keys have left %d tombstones "+
				"and the remaining memory is reserved for other applications. Existing keys still work. "+
				"Retry in a few minutes, reuse key names, or add memory. For details, run: snakes status",
			s.status().Label(), s.count)
		wasRejected := func(old scopeTombstones) bool { return old.prefix == s.prefix && old.rejection != nil }
		if !slices.ContainsFunc(before, wasRejected) {
			g.logger.Warn("rejecting new keys of an application that has too many tombstones",
				"token", strings.Join(s.tokens, ","), "tombstones", s.count)
		}
	}
	g.scopes.Store(&scopes)
}

// allowance returns the memory that the tombstones of one scope may take while the index has the
// given number of free bytes.
func (g *tombstoneGuard) allowance(free int64) int64 {
	if free < g.limit/protectedFraction {
		return g.limit / negligibleFraction
	}
	return tombstoneWeight * free
}

// measureScopes returns the tombstones of each scope, sorted by prefix. The first has the empty
// prefix.
func (g *tombstoneGuard) measureScopes() []scopeTombstones {
	labels := map[string][]string{"": nil} // by prefix
	if tokens := g.tokens.Load(); tokens != nil {
		for _, grant := range tokens.Grants() {
			if grant.Role >= token.Write {
				labels[grant.Prefix] = append(labels[grant.Prefix], grant.Label())
			}
		}
	}
	var scopes []scopeTombstones
	for _, prefix := range slices.Sorted(maps.Keys(labels)) {
		slices.Sort(labels[prefix])
		s := scopeTombstones{prefix: prefix, tokens: slices.Compact(labels[prefix])}
		s.count, s.bytes = g.store.TombstoneMemory(prefix)
		if outer := innermostScope(scopes, prefix); outer != nil {
			outer.count -= s.count
			outer.bytes -= s.bytes
		}
		scopes = append(scopes, s)
	}
	return scopes
}

// innermostScope returns the scope with the longest prefix of key, or nil if there is none. scopes
// is sorted by prefix.
func innermostScope(scopes []scopeTombstones, key string) *scopeTombstones {
	for i := len(scopes) - 1; i >= 0; i-- {
		if strings.HasPrefix(key, scopes[i].prefix) {
			return &scopes[i]
		}
	}
	return nil
}

func (g *tombstoneGuard) loadScopes() []scopeTombstones {
	if scopes := g.scopes.Load(); scopes != nil {
		return *scopes
	}
	return nil
}

// admit returns an error if a record of key would add an index entry to a scope that has too many
// tombstones. That includes the tombstone for a key that has never existed.
func (g *tombstoneGuard) admit(key string) error {
	if !g.isShort.Load() {
		return nil
	}
	if g.writes.Add(1)%writesPerMeasurement == 0 {
		g.update()
	}
	s := innermostScope(g.loadScopes(), key)
	if s == nil || s.rejection == nil || replication.IsInternalKey(key) {
		return nil
	}
	if isNew, allocates := g.store.IndexGrowth(key); allocates || isNew && s.rejectsAll {
		return s.rejection
	}
	return nil
}

// status returns the scopes in which new keys are rejected, in the form of the client API.
func (g *tombstoneGuard) status() (throttled []client.Throttled) {
	for _, s := range g.loadScopes() {
		if s.rejection != nil {
			throttled = append(throttled, s.status())
		}
	}
	return throttled
}

func (s *scopeTombstones) status() client.Throttled {
	return client.Throttled{Tokens: append([]string{}, s.tokens...), Tombstones: uint64(s.count)}
}
