package engine

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/token"
)

const (
	// tickInterval is how often a node looks for maintenance work in its own store.
	tickInterval = 100 * time.Millisecond
	// takeoverTime is how long a head must stay unchanged before other nodes than its writer maintain it.
	takeoverTime = time.Second
	// garbageInterval is how often a node looks for garbage markers.
	garbageInterval = time.Second
	// sweepBatch is the number of records that one transaction removes.
	sweepBatch = 500
)

// lifecycle is the part of the Catalogue that a maintainer calls, to finish creations, conversions and drops.
type lifecycle interface {
	continueCreation(ctx context.Context, number int, h *head, idle time.Duration) error
	continueConversion(ctx context.Context, number int, h *head) error
	removeHead(ctx context.Context, number int) error
}

// maintainers runs one maintainer for each database.
type maintainers struct {
	engine    *Engine
	lifecycle lifecycle
	start     func(func()) // starts a goroutine
	running   [token.MaxDatabase + 1]atomic.Bool
}

// ensure starts the missing maintainers of the given databases.
func (all *maintainers) ensure(ctx context.Context, numbers []int) {
	for _, number := range numbers {
		if all.running[number].Swap(true) {
			continue
		}
		if l := all.engine.lane(number); l != nil {
			all.start(func() {
				defer all.running[number].Store(false)
				(&maintainer{engine: all.engine, lifecycle: all.lifecycle, lane: l, head: new(head)}).run(ctx)
			})
		}
	}
}

// maintainer does the background work of one database. Every step is a transaction that is correct on any
// node at any time. To avoid contention, the work is left to the node that has written the head.
type maintainer struct {
	engine    *Engine
	lifecycle lifecycle
	lane      *lane
	head      *head // the local copy
	changedAt time.Time

	sweep      *sweep // in progress, or nil
	searchedAt time.Time
	backlog    expiryBacklog
}

func (m *maintainer) run(ctx context.Context) {
	l := m.lane
	defer l.store.status(l.number).isCreated.Store(false)
	defer l.store.status(l.number).isClosed.Store(false)
	defer l.store.status(l.number).isUnreadable.Store(false)
	for l.store.HasHead(l.number) {
		began := time.Now()
		hasMore, err := m.step(ctx)
		pause := tickInterval
		switch {
		case err != nil && errkind.Of(err).Class == errkind.Internal:
			l.cfg.Logger.Warn("cannot maintain a database", "db", l.number, "error", err)
			pause = takeoverTime
		case err != nil: // clients and the status report an unavailable cluster
			pause = takeoverTime / 2
		case hasMore && m.backlog.growth > 0:
			pause = 0
		case hasMore:
			pause = min(time.Since(began), tickInterval) // leaves half of the time to clients
		case m.canSleep():
			m.sleep(ctx)
			pause = 0
		}
		if sleep.For(ctx, pause) != nil {
			return
		}
	}
}

func (m *maintainer) step(ctx context.Context) (hasMore bool, err error) {
	l := m.lane
	h := l.store.localHead(l.number, m.head)
	if h == nil { // until the record has been repaired or rebuilt
		_, err := l.store.readHead(ctx, l.number)
		l.store.status(l.number).isUnreadable.Store(l.store.isLostHead(err))
		return false, errContended
	}
	l.store.status(l.number).isUnreadable.Store(false)
	if h != m.head {
		h.Ownership.Marks = nil // their results would stay in memory while the database is idle
		m.head = h
		m.changedAt = time.Now()
		l.store.status(l.number).isClosed.Store(h.State != Ready)
		l.store.status(l.number).isCreated.Store(h.isCreated())
		l.store.status(l.number).floor.Store(h.Floor)
	}
	idle := time.Since(m.changedAt)
	if h.State == Creating {
		return false, m.lifecycle.continueCreation(ctx, l.number, h, idle)
	}
	if h.writer != l.cfg.Replica.Origin() && idle < m.takeoverTime() {
		return false, nil
	}
	if h.State == Converting {
		return false, m.lifecycle.continueConversion(ctx, l.number, h)
	}
	if h.State == Cancelled || h.State == Dropping && h.Swept == h.Floor {
		return false, m.lifecycle.removeHead(ctx, l.number)
	}
	m.lane.redeliverer.redeliver(ctx, m.head.holds, m.lane.cfg.Replica.Instant())
	ctx = forMaintenance(ctx, h)
	var trimErr error
	if len(h.entries) > 0 && idle >= tickInterval || h.Reserved != (reservation{}) {
		trimErr = m.trim(ctx, h)
	}
	hasMore, expiryErr := m.expire(ctx, l.cfg.Replica.Instant())
	sweepErr := m.continueSweep(ctx)
	return hasMore || m.sweep != nil, errors.Join(trimErr, expiryErr, sweepErr)
}

type maintainedHeadKey struct{}

// forMaintenance returns the context for the transactions that a maintainer has planned for the head h.
func forMaintenance(ctx context.Context, h *head) context.Context {
	return context.WithValue(ctx, maintainedHeadKey{}, h.id())
}

// settlesForClient reports whether a request waits for write-backs, and is not maintenance.
func (r *request) settlesForClient() bool {
	settles := slices.ContainsFunc(r.transactions, func(t *Transaction) bool { return t.settles })
	return settles && r.ctx.Value(maintainedHeadKey{}) == nil
}

// dropObsoleteMaintenance fails the queued maintenance that has passed to an owner since it was planned. It cannot be
// forwarded, so the clients of this lane would wait while it competes with that owner.
func (l *lane) dropObsoleteMaintenance() {
	l.queue = slices.DeleteFunc(l.queue, func(r *request) bool {
		if r.transactions[0].Portable != nil {
			return false
		}
		planned, isMaintenance := r.ctx.Value(maintainedHeadKey{}).(uint64)
		if !isMaintenance || !l.hasActiveOwner() || l.forwarding.peeked.id() == planned {
			return false
		}
		l.complete(r, errContended)
		return true
	})
}

// takeoverTime returns how long this node leaves an unchanged head to its writer. A head also stays unchanged while a
// large successor is in flight, or while this node cannot keep up with the owner. Nodes that competed for a conversion
// would each read every batch.
func (m *maintainer) takeoverTime() time.Duration {
	view := m.lane.cfg.Replica.Members.View()
	owner, _ := view.Member(m.head.Ownership.Owner)
	hasOwner := owner.ID != view.Self && canOwn(view, owner.ID) && owner.Disk == ""
	if hasOwner || m.head.State == Converting || m.lane.cfg.Coordinator.IsTransferring() {
		return ownershipTime
	}
	return takeoverTime
}

// trim empties the head of an idle database, unless an owner has resumed committing.
func (m *maintainer) trim(ctx context.Context, idle *head) error {
	l := m.lane
	if h, err := m.engine.settle(ctx, l.number); err != nil || h.id() != idle.id() && l.store.isOwnedElsewhere(h) {
		return err
	}
	return m.engine.administer(ctx, l.number, func(tx *Tx) error {
		tx.changesHead = len(tx.base.entries) > 0
		return nil
	})
}

// continueSweep removes a batch of flushed records or unused pages.
func (m *maintainer) continueSweep(ctx context.Context) (err error) {
	if m.sweep == nil {
		m.sweep, err = m.findSweep(ctx)
	}
	if m.sweep == nil {
		return err
	}
	isDone, err := m.sweep.step(ctx)
	if isDone {
		m.sweep = nil
		m.searchedAt = time.Time{}
	}
	return err
}

func (m *maintainer) findSweep(ctx context.Context) (*sweep, error) {
	l := m.lane
	if m.head.Swept != m.head.Floor {
		return m.engine.sweepFlushed(ctx, l.number)
	}
	if time.Since(m.searchedAt) < garbageInterval || m.head.State != Ready {
		return nil, nil
	}
	m.searchedAt = time.Now()
	var markers []string
	for key, meta := range l.store.localRecords(garbagePrefix + l.prefix) {
		if m.head.isVisible(meta) && m.head.entries[key] == nil {
			markers = append(markers, key)
		}
		if len(markers) == maxSweptTrees {
			break
		}
	}
	return m.engine.sweepTrees(ctx, l.number, markers)
}
