package atomicdb

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/replication"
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

// Run maintains the databases until ctx is done. It writes nothing while they are idle.
func (d *Databases) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { d.runRecoveries(ctx) })
	running.Go(func() { d.createListed(ctx) })
	var maintained sync.Map
	hadZero := false
	for sleep.For(ctx, tickInterval) == nil {
		d.cfg.Replica.UpdateWallOffset()
		local := d.Local()
		d.recovery.candidates.Store(new(slices.Concat(local, d.Suspects())))
		// The last check covers a cancelled creation whose head is removed between the first two.
		if hasZero := slices.Contains(local, 0) && !d.isBeingCreated(0) && d.HasHead(0); hasZero != hadZero {
			hadZero = hasZero
			d.cfg.OnZeroSwitch(hasZero)
		}
		for _, number := range local {
			l := d.lane(number)
			if _, isRunning := maintained.LoadOrStore(number, true); !isRunning && l != nil {
				running.Go(func() {
					defer maintained.Delete(number)
					(&maintainer{lane: l, head: new(head)}).run(ctx)
				})
			}
		}
		d.mu.Lock()
		for _, l := range d.lanes {
			if l.needsTick() {
				l.tick()
			}
		}
		d.mu.Unlock()
	}
}

// maintainer does the background work of one database. Every step is a transaction that is correct on any
// node at any time. To avoid contention, the work is left to the node that has written the head.
type maintainer struct {
	lane      *lane
	head      *head // the local copy
	changedAt time.Time

	sweep      *sweep // in progress, or nil
	searchedAt time.Time
}

func (m *maintainer) run(ctx context.Context) {
	l := m.lane
	defer l.mode(l.number).isCreated.Store(false)
	defer l.mode(l.number).isClosed.Store(false)
	defer l.mode(l.number).isUnreadable.Store(false)
	for l.HasHead(l.number) {
		began := time.Now()
		seen, _ := l.cfg.Replica.Store.Lookup(l.headKey) // before the step, so that no change is missed
		hasMore, err := m.step(ctx)
		pause := tickInterval
		switch {
		case err != nil && errkind.Of(err).Class == errkind.Internal:
			l.cfg.Logger.Warn("cannot maintain an atomic database", "db", l.number, "error", err)
			pause = takeoverTime
		case err != nil: // clients and the status report an unavailable cluster
			pause = takeoverTime / 2
		case hasMore:
			pause = min(time.Since(began), tickInterval) // leaves half of the time to clients
		case m.canSleep():
			m.sleepUntilChange(ctx, seen.Version)
			l.tick()
			pause = 0
		}
		if sleep.For(ctx, pause) != nil {
			return
		}
	}
}

func (m *maintainer) step(ctx context.Context) (hasMore bool, err error) {
	l := m.lane
	h := l.localHead(l.number, m.head)
	if h == nil { // until the record has been repaired or rebuilt
		_, err := l.readHead(ctx, l.number)
		l.mode(l.number).isUnreadable.Store(l.isLostHead(err))
		return false, errContended
	}
	l.mode(l.number).isUnreadable.Store(false)
	if h != m.head {
		m.head = h
		m.changedAt = time.Now()
		l.mode(l.number).isClosed.Store(h.State != Ready)
		l.mode(l.number).isCreated.Store(h.isCreated())
	}
	idle := time.Since(m.changedAt)
	if h.State == Creating {
		return false, l.continueCreation(ctx, h, idle)
	}
	if h.writer != l.cfg.Replica.Origin() && idle < takeoverTime {
		return false, nil
	}
	if h.State == Cancelled || h.State == Dropping && h.Swept == h.Floor {
		return false, l.removeHead(ctx, l.number)
	}
	m.lane.redeliverer.redeliver(ctx, m.head.holds, m.lane.cfg.Replica.Instant())
	var trimErr error
	if len(h.entries) > 0 && idle >= tickInterval || h.Reserved != (reservation{}) {
		trimErr = l.trim(ctx, h)
	}
	hasMore, expiryErr := m.expire(ctx, l.cfg.Replica.Instant())
	sweepErr := m.continueSweep(ctx)
	return hasMore || m.sweep != nil, errors.Join(trimErr, expiryErr, sweepErr)
}

// trim empties the head of an idle database, unless an owner has resumed committing.
func (l *lane) trim(ctx context.Context, idle *head) error {
	if h, err := l.settle(ctx, l.number); err != nil || h.id() != idle.id() && l.isOwnedElsewhere(h) {
		return err
	}
	return l.administer(ctx, l.number, func(tx *Tx) error {
		tx.changesHead = len(tx.round.base.entries) > 0
		return nil
	})
}

// administer runs a transaction in any state of the database.
func (d *Databases) administer(ctx context.Context, number int, run func(tx *Tx) error) error {
	return d.do(ctx, number, &Transaction{Run: run, isInternal: true, hasWaited: true})
}

// expire deletes a batch of expired values.
func (m *maintainer) expire(ctx context.Context, now replication.Instant) (hasMore bool, _ error) {
	l := m.lane
	by, _ := l.cfg.Replica.ClusterTime()
	var keys []string
	size := int64(0)
	for key, meta := range l.cfg.Replica.Store.ScanExpiring(by.UnixMilli()) {
		isCandidate := strings.HasPrefix(key, l.prefix) && m.head.isVisible(meta) && m.head.entries[key] == nil
		if !isCandidate || !now.CanExpire(meta.Ends) {
			continue
		}
		size += meta.Size
		hasMore = len(keys) == sweepBatch || len(keys) > 0 && size > maxHeadBytes
		if hasMore {
			break
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 || m.head.State != Ready {
		return false, nil
	}
	return hasMore, l.do(ctx, l.number, &Transaction{hasWaited: true, Run: func(tx *Tx) error {
		for _, key := range keys {
			tx.GetToReplace(key) // deletes the value if it has expired
		}
		return nil
	}})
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
		return l.sweepFlushed(ctx, l.number)
	}
	if time.Since(m.searchedAt) < garbageInterval || m.head.State != Ready {
		return nil, nil
	}
	m.searchedAt = time.Now()
	var markers []string
	for key, meta := range l.localRecords(garbagePrefix + l.prefix) {
		if m.head.isVisible(meta) && m.head.entries[key] == nil {
			markers = append(markers, key)
		}
		if len(markers) == maxSweptTrees {
			break
		}
	}
	return l.sweepTrees(ctx, l.number, markers)
}
