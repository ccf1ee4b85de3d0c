package access

import (
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

const (
	// measureInterval is how long a measurement of a scope is reused while the scope is below its
	// limit. Measuring a large scope takes too long to do for every write.
	measureInterval = 10 * time.Millisecond
	// warnInterval is the minimum time between two warnings about the same scope.
	warnInterval = time.Minute
)

// Quotas tracks the disk usage of the scopes with a size limit. It is safe for concurrent use.
type Quotas struct {
	// HotKeys counts the operations of all policies that are created from now on.
	HotKeys *HotKeys
	// Cache returns the cache with a prefix. It is required if a token has eviction.
	Cache func(prefix string) Cache
	// TrimHistory makes space in a scope that has reached its limit. It may be nil.
	TrimHistory TrimFunc

	store LocalStore
	log   hclog.Logger

	mu     sync.Mutex        // guards meters
	meters map[string]*meter // by prefix
}

// NewQuotas returns the Quotas of a node. log receives a warning when a limit rejects writes.
func NewQuotas(store LocalStore, log hclog.Logger) *Quotas {
	return &Quotas{HotKeys: new(HotKeys), store: store, log: log, meters: make(map[string]*meter)}
}

// Policy returns the policy for a grant. q may be nil if the grant has no size limit or eviction.
func (q *Quotas) Policy(grant token.Grant) *Policy {
	p := &Policy{Grant: grant, isUnrestricted: IsUnrestricted(grant)}
	if q != nil {
		p.hotKeys = q.HotKeys
	}
	if grant.Evict {
		p.cache = q.Cache(grant.Prefix)
	}
	if grant.MaxSize == 0 {
		return p
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.meters[grant.Prefix] == nil {
		q.meters[grant.Prefix] = &meter{store: q.store, log: q.log, prefix: grant.Prefix, trim: q.TrimHistory}
	}
	p.meter = q.meters[grant.Prefix]
	return p
}

// meter tracks the usage of one scope, for all tokens and protocols.
type meter struct {
	store  LocalStore
	log    hclog.Logger
	prefix string
	trim   TrimFunc // may be nil

	mu      sync.Mutex // guards the fields below
	stored  int64      // the last measurement, plus the writes that have finished since
	pending int64      // the writes in flight
	// unstored is the growth that transactions have committed and the store did not show yet, as last reported.
	// missed is its value at the last measurement, which the write-backs may have added to the store since.
	unstored, missed int64
	measured         time.Time
	warned           time.Time
}

// reserve counts a write of the given size as in flight, unless the scope has reached limit. It
// measures the scope before it rejects a write, so that a delete frees its space immediately.
// shouldWarn is set for the first rejection in each warnInterval.
func (m *meter) reserve(bytes, limit int64) (ok, shouldWarn bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.measure(limit)
	if m.stored+m.pending < limit {
		m.pending += bytes
		return true, false
	}
	shouldWarn = now.Sub(m.warned) >= warnInterval
	if shouldWarn {
		m.warned = now
	}
	return false, shouldWarn
}

// measure updates m.stored if it is outdated or the scope seems to have reached limit. It returns the
// current time. m.mu is held.
func (m *meter) measure(limit int64) (now time.Time) {
	now = time.Now()
	if m.stored+m.pending+m.missed >= limit || now.Sub(m.measured) > measureInterval {
		m.stored = m.store.Usage(m.prefix).Bytes
		m.missed = m.unstored
		m.measured = now
	}
	return now
}

// hasReached reports whether the stored keys of the scope have reached limit.
func (m *meter) hasReached(limit int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.measure(limit)
	return m.stored >= limit
}

// reservation is the disk space of a write in flight. The zero value holds none.
type reservation struct {
	meter *meter
	bytes int64
}

// release must be called once when the write has finished, whatever its outcome.
func (r reservation) release() {
	if m := r.meter; m != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.pending -= r.bytes
		m.stored += r.bytes
	}
}

// admit checks a write that deletes key, or replaces its value by one of the given size. The error
// wraps [errkind.ErrForbidden] or [errkind.ErrQuota].
func (p *Policy) admit(key string, size int, isDelete bool) (reservation, error) {
	if err := p.admitWrite(key); err != nil || isDelete || p.meter == nil {
		return reservation{}, err
	}
	old, err := p.meter.store.Lookup(key)
	if err != nil {
		old = replication.Meta{} // an unreadable record frees no space
	}
	return p.reserve(growth(key, old, size))
}

// growth returns the additional disk space that key needs if a value of the given size replaces
// old.
func growth(key string, old replication.Meta, size int) int64 {
	bytes := disk.FileBytes(key, int64(size))
	if !old.Deleted && !old.Version.IsZero() {
		bytes -= disk.FileBytes(key, old.Size)
	}
	return bytes
}

// reserve admits a write that increases the usage of the scope by growth bytes.
func (p *Policy) reserve(growth int64) (reservation, error) {
	if growth <= 0 {
		return reservation{}, nil
	}
	if growth > p.Grant.MaxSize {
		return reservation{}, p.reject(growth, false)
	}
	ok, shouldWarn := p.meter.reserve(growth, p.Limit())
	if ok {
		return reservation{p.meter, growth}, nil
	}
	return reservation{}, p.reject(growth, shouldWarn)
}

// reject returns the error for a write that exceeds the size limit.
func (p *Policy) reject(growth int64, shouldWarn bool) error {
	limit := p.Grant.MaxSizeText()
	if shouldWarn {
		p.meter.log.Warn("rejecting writes that exceed the size limit of a token",
			"token", p.Grant.Label(), "max_size", limit)
	}
	if growth > p.Grant.MaxSize {
		return errkind.Errorf(errkind.ErrQuota,
			"%s is limited to max-size=%s, and this value alone needs more disk space. "+
				"Raise the limit.", p.subject(), limit)
	}
	if p.cache != nil {
		return errkind.Errorf(errkind.ErrQuota, "%s has reached its limit of max-size=%s, so it cannot add data. %s",
			p.subject(), limit, cmp.Or(p.cache.Obstacle(), "Eviction cannot keep up. Retry, or write more slowly."))
	}
	return errkind.Errorf(errkind.ErrQuota,
		"%s has reached its limit of max-size=%s, so it cannot add data. "+
			"Delete keys, or raise the limit.", p.subject(), limit)
}

// CheckGrowth admits a transaction that increases the usage of the scope by growth
// bytes. unstored is the growth of the earlier transactions that the store does not show yet.
//
// The reserve is as large as the limit. Workers can then drain a queue although each job takes more space
// while it runs, and a client cannot evade the limit by removing something in each transaction.
func (p *Policy) CheckGrowth(growth, unstored int64, usesReserve bool) error {
	if p.meter == nil {
		return nil
	}
	largest := p.Grant.MaxSize
	if usesReserve {
		largest = max(largest, 2*largest) // it may overflow
	}
	ok, shouldWarn := p.meter.reserve(0, max(largest, p.Limit())-unstored)
	if !ok || growth > largest {
		return p.reject(growth, shouldWarn)
	}
	// The measurement is reused for a while, during which a write-back can take the growth out of unstored.
	p.meter.mu.Lock()
	defer p.meter.mu.Unlock()
	p.meter.stored += growth
	p.meter.unstored = max(0, unstored) + growth
	return nil
}

// Scope returns the prefix of the keys that the token can access, and whether they have a size limit.
func (p *Policy) Scope() (prefix string, isLimited bool) { return p.Grant.Prefix, p.meter != nil }
