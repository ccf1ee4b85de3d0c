package access

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/textfile"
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

// Store holds the records of this node.
type Store interface {
	Lookup(key string) (replication.Meta, error)
	Usage(prefix string) disk.Usage
}

// Quotas tracks the disk usage of the scopes with a size limit. It is safe for concurrent use.
type Quotas struct {
	store Store
	log   hclog.Logger

	mu     sync.Mutex        // guards meters
	meters map[string]*meter // by prefix
}

// NewQuotas returns the Quotas of a node. log receives a warning when a limit rejects writes.
func NewQuotas(store Store, log hclog.Logger) *Quotas {
	return &Quotas{store: store, log: log, meters: make(map[string]*meter)}
}

// Policy returns the policy for a grant. q may be nil if the grant has no size limit.
func (q *Quotas) Policy(grant token.Grant) *Policy {
	if grant.MaxSize == 0 {
		return &Policy{Grant: grant}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.meters[grant.Prefix] == nil {
		q.meters[grant.Prefix] = &meter{store: q.store, log: q.log, prefix: grant.Prefix}
	}
	return &Policy{Grant: grant, meter: q.meters[grant.Prefix]}
}

// meter tracks the usage of one scope, for all tokens and protocols.
type meter struct {
	store  Store
	log    hclog.Logger
	prefix string

	mu       sync.Mutex // guards the fields below
	stored   int64      // the last measurement, plus the writes that have finished since
	pending  int64      // the writes in flight
	measured time.Time
	warned   time.Time
}

// reserve counts a write of the given size as in flight, unless the scope has reached limit. It measures
// the scope before it rejects a write, so that a delete frees its space immediately. shouldWarn is set
// for the first rejection in each warnInterval.
func (m *meter) reserve(bytes, limit int64) (ok, shouldWarn bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if m.stored+m.pending >= limit || now.Sub(m.measured) > measureInterval {
		m.stored = m.store.Usage(m.prefix).Bytes
		m.measured = now
	}
	if m.stored+m.pending < limit && bytes <= limit {
		m.pending += bytes
		return true, false
	}
	if shouldWarn = now.Sub(m.warned) >= warnInterval; shouldWarn {
		m.warned = now
	}
	return false, shouldWarn
}

// Reservation is the disk space of a write in flight. The zero value holds none.
type Reservation struct {
	meter *meter
	bytes int64
}

// Add merges another reservation of the same policy into r.
func (r *Reservation) Add(other Reservation) {
	if other.meter != nil {
		r.meter = other.meter
		r.bytes += other.bytes
	}
}

// Release must be called once when the write has finished, whatever its outcome.
func (r Reservation) Release() {
	if m := r.meter; m != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.pending = m.pending - r.bytes
		m.stored += r.bytes
	}
}

// Admit checks a write that replaces the value of key with one of the given size. The error wraps
// [errkind.ErrForbidden] or [errkind.ErrQuota].
func (p *Policy) Admit(key string, size int) (Reservation, error) {
	if err := p.CheckWrite(key); err != nil || p.meter == nil {
		return Reservation{}, err
	}
	growth := disk.FileBytes(key, int64(size))
	if old, err := p.meter.store.Lookup(key); err == nil && !old.Deleted && !old.Version.IsZero() {
		growth -= disk.FileBytes(key, old.Size)
	}
	return p.reserve(growth)
}

// Update runs update, which must pass its argument to the coordinator, and checks each record that
// change returns. The error wraps [errkind.ErrForbidden] or [errkind.ErrQuota], or is that of update.
func (p *Policy) Update(key string, change Change, update func(Change) (replication.Receipt, error)) (replication.Receipt, error) {
	if err := p.CheckWrite(key); err != nil {
		return replication.Receipt{}, err
	}
	if p.meter == nil {
		return update(change)
	}
	var reservation Reservation
	var rejection error
	defer func() { reservation.Release() }()
	receipt, err := update(func(current replication.Record) (replication.Record, bool) {
		reservation.Release() // of an earlier attempt
		reservation = Reservation{}
		rejection = nil
		next, write := change(current)
		if write && next.Meta().AddsData(current.Meta()) {
			growth := disk.FileBytes(key, int64(len(next.Value)))
			if !current.Deleted && !current.Version.IsZero() {
				growth -= disk.FileBytes(key, int64(len(current.Value)))
			}
			reservation, rejection = p.reserve(growth)
		}
		return next, write && rejection == nil
	})
	if _, isNoOp := errors.AsType[*replication.ConditionError](err); isNoOp && rejection != nil {
		return receipt, rejection
	}
	return receipt, err
}

// reserve admits a write that increases the usage of the scope by growth bytes.
func (p *Policy) reserve(growth int64) (Reservation, error) {
	if growth <= 0 {
		return Reservation{}, nil
	}
	ok, shouldWarn := p.meter.reserve(growth, p.Grant.MaxSize)
	if ok {
		return Reservation{p.meter, growth}, nil
	}
	limit := textfile.FormatSize(p.Grant.MaxSize)
	if shouldWarn {
		p.meter.log.Warn("rejecting writes that exceed the size limit of a token", "token", p.Grant.Label(), "max_size", limit)
	}
	if growth > p.Grant.MaxSize {
		return Reservation{}, errkind.Errorf(errkind.ErrQuota, "%s is limited to max-size=%s, and this value alone needs more disk space. Raise the limit in the token file.",
			p.subject(), limit)
	}
	return Reservation{}, errkind.Errorf(errkind.ErrQuota, "%s has reached its limit of max-size=%s, so it cannot add data. Delete keys, or raise the limit in the token file.",
		p.subject(), limit)
}
