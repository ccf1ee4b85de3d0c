package engine

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/token"
)

const (
	// TickInterval is how often a node looks for maintenance work in its own store.
	TickInterval = 100 * time.Millisecond
	// tripsUntilTrim exceeds the round trips of a commit and its write-through.
	tripsUntilTrim = 5
	// TakeoverTime is how long a head must stay unchanged before other nodes than its writer maintain it.
	TakeoverTime = time.Second
	// garbageInterval is how often a node looks for garbage markers.
	garbageInterval = time.Second
	// sweepBatch is the number of records that one transaction removes.
	sweepBatch = 500
)

// Lifecycle is the part of the catalogue that maintenance calls. Its steps are correct on any node at any time.
type Lifecycle interface {
	// NoteLocal receives the result of store.Store.Local at each tick.
	NoteLocal(local []int)
	// ContinueCreation is this node's part in the creation in its local head h, which has been unchanged for idle.
	ContinueCreation(ctx context.Context, number int, h *head.Head, idle time.Duration) error
	// ContinueConversion continues the conversion in the local head h.
	ContinueConversion(ctx context.Context, number int, h *head.Head) error
	// RemoveHead deletes the head of a database that was cancelled, or was dropped and has been swept.
	RemoveHead(ctx context.Context, number int) error
}

// maintainers runs one maintainer for each database.
type maintainers struct {
	engine    *Engine
	lifecycle Lifecycle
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
				(&maintainer{engine: all.engine, lifecycle: all.lifecycle, lane: l, head: new(head.Head)}).run(ctx)
			})
		}
	}
}

// maintainer does the background work of one database. Every step is a transaction that is correct on any
// node at any time. To avoid contention, the work is left to the node that has written the head.
type maintainer struct {
	engine    *Engine
	lifecycle Lifecycle
	lane      *lane
	head      *head.Head // the local copy
	changedAt time.Time

	sweep      *sweep // in progress, or nil
	searchedAt time.Time
	backlog    expiryBacklog
}

func (m *maintainer) run(ctx context.Context) {
	l := m.lane
	defer l.store.Status(l.number).IsCreated.Store(false)
	defer l.store.Status(l.number).IsClosed.Store(false)
	defer l.store.Status(l.number).IsUnreadable.Store(false)
	for l.store.HasHead(l.number) {
		began := time.Now()
		hasMore, err := m.step(ctx)
		pause := TickInterval
		switch {
		case err != nil && errkind.Of(err).Class == errkind.Internal:
			l.cfg.Logger.Warn("cannot maintain a database", "db", l.number, "error", err)
			pause = TakeoverTime
		case err != nil: // clients and the status report an unavailable cluster
			pause = TakeoverTime / 2
		case hasMore && m.backlog.growth > 0:
			pause = 0
		case hasMore:
			pause = min(time.Since(began), TickInterval) // leaves half of the time to clients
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
	h := l.store.LocalHead(l.number, m.head)
	if h == nil { // until the record has been repaired or rebuilt
		_, err := l.store.ReadHead(ctx, l.number)
		l.store.Status(l.number).IsUnreadable.Store(l.store.IsLostHead(err))
		return false, store.ErrContended
	}
	l.store.Status(l.number).IsUnreadable.Store(false)
	if h != m.head {
		h.Ownership.Marks = nil // their results would stay in memory while the database is idle
		m.head = h
		m.changedAt = time.Now()
		l.store.Status(l.number).IsClosed.Store(h.State != head.Ready)
		l.store.Status(l.number).IsCreated.Store(h.IsCreated())
		l.store.Status(l.number).Floor.Store(h.Floor)
	}
	idle := time.Since(m.changedAt)
	if h.State == head.Creating {
		return false, m.lifecycle.ContinueCreation(ctx, l.number, h, idle)
	}
	if h.Writer != l.cfg.Replica.Origin() && idle < m.takeoverTime() {
		return false, nil
	}
	if h.State == head.Converting {
		return false, m.lifecycle.ContinueConversion(ctx, l.number, h)
	}
	if h.State == head.Cancelled || h.State == head.Dropping && h.Swept == h.Floor {
		return false, m.lifecycle.RemoveHead(ctx, l.number)
	}
	m.lane.redeliverer.redeliver(ctx, m.head.Holds, m.lane.cfg.Replica.Instant())
	ctx = forMaintenance(ctx, h)
	var trimErr error
	if len(h.Entries) > 0 && idle >= m.trimTime() || h.Reserved != (head.Reservation{}) {
		trimErr = m.trim(ctx, h)
	}
	hasMore, expiryErr := m.expire(ctx, l.cfg.Replica.Instant())
	sweepErr := m.continueSweep(ctx)
	return hasMore || m.sweep != nil, errors.Join(trimErr, expiryErr, sweepErr)
}

// trimTime returns how long a head must be unchanged before its entries are removed. On a long link, a busy lane takes
// longer than a tick from one commit to the next, and the trim would delay its clients.
func (m *maintainer) trimTime() time.Duration {
	cfg := m.lane.cfg
	return max(TickInterval, tripsUntilTrim*cfg.Distance(cfg.Replica.Members.View().Self))
}

type maintainedHeadKey struct{}

// forMaintenance returns the context for the transactions that a maintainer has planned for the head h.
func forMaintenance(ctx context.Context, h *head.Head) context.Context {
	return context.WithValue(ctx, maintainedHeadKey{}, h.ID())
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
		if !isMaintenance || !l.hasActiveOwner() || l.forwarding.peeked.ID() == planned {
			return false
		}
		l.complete(r, store.ErrContended)
		return true
	})
}

// TakeoverTime returns how long this node leaves an unchanged head to its writer. A head also stays unchanged while a
// large successor is in flight, or while this node cannot keep up with the owner. Nodes that competed for a conversion
// would each read every batch.
func (m *maintainer) takeoverTime() time.Duration {
	view := m.lane.cfg.Replica.Members.View()
	owner, _ := view.Member(m.head.Ownership.Owner)
	hasOwner := owner.ID != view.Self && canOwn(view, owner.ID) && owner.Disk == ""
	if hasOwner || m.head.State == head.Converting || m.lane.cfg.Coordinator.IsTransferring() {
		return ownershipTime
	}
	return TakeoverTime
}

// trim empties the head of an idle database, unless an owner has resumed committing.
func (m *maintainer) trim(ctx context.Context, idle *head.Head) error {
	l := m.lane
	if h, err := m.engine.Settle(ctx, l.number); err != nil || h.ID() != idle.ID() && l.store.isOwnedElsewhere(h) {
		return err
	}
	return m.engine.administer(ctx, l.number, func(tx *Tx) error {
		tx.changesHead = len(tx.base.Entries) > 0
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
	if time.Since(m.searchedAt) < garbageInterval || m.head.State != head.Ready {
		return nil, nil
	}
	m.searchedAt = time.Now()
	var markers []string
	for key, meta := range l.store.LocalRecords(head.GarbagePrefix + l.prefix) {
		if m.head.IsVisible(meta) && m.head.Entries[key] == nil {
			markers = append(markers, key)
		}
		if len(markers) == maxSweptTrees {
			break
		}
	}
	return m.engine.sweepTrees(ctx, l.number, markers)
}
