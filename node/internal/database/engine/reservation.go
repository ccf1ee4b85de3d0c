package engine

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// A reservation in a head keeps other nodes from overtaking an exclusive run. Safety does not depend on it: any
// round may end it, which only makes that run fail. Each lane measures its age itself, as for a pin.
const (
	// maxReservedTime ends the reservation of a node that is live but makes no progress.
	maxReservedTime = time.Minute
	// reservedPause is how often a request that was turned away is submitted again.
	reservedPause = 20 * time.Millisecond
)

var (
	errReserved = errors.New("another node has reserved the database")
	errPinned   = errors.New("a snapshot has pinned the database")
)

// sighting is the reservation of another node that a lane has found.
type sighting struct {
	head.Reservation
	since time.Time
	head  *head.Head // the last one with the reservation, or nil once it no longer applies
	// checked is the version of the local head at the last check.
	checked version.Version
}

// applies reports whether this node must wait for the reservation.
func (s *sighting) applies(view *replication.View) bool {
	holder, _ := view.Member(s.Node)
	return holder.Live && s.Node != view.Self && time.Since(s.since) < maxReservedTime
}

// checkReservation returns errReserved if the round must wait. Otherwise it ends the reservation of the base, which
// an exclusive run has left behind.
func (r *round) checkReservation() error {
	found := r.base.Reserved
	if found == (head.Reservation{}) || found == r.ownReservation {
		return nil
	}
	if r.sighting.Reservation != found {
		*r.sighting = sighting{Reservation: found, since: time.Now()}
	}
	if r.sighting.applies(r.cfg.Replica.Members.View()) {
		r.sighting.head = r.base
		r.sighting.checked = version.Version{}
		return errReserved
	}
	if !r.pass.isHeadFull { // its entries are written back first, so that no commit repeats them
		r.endReservation()
	}
	return nil
}

// endReservation removes the reservation from the next head. No node could release a hold meanwhile, so the holds
// get their full time again.
func (r *round) endReservation() {
	r.pass.next.Reserved = head.Reservation{}
	r.pass.writes = true
	if now, isKnown := r.cfg.Replica.ClusterTime(); isKnown {
		for i := range r.pass.next.Holds {
			r.pass.next.Holds[i].Due = max(r.pass.next.Holds[i].Due, now.Add(HoldTime).UnixMilli())
		}
	}
}

// isReservedElsewhere reports whether a reservation that a round has found still applies. It looks only at the local
// head, because asking the other nodes would disturb the commit of the exclusive run.
func (l *lane) isReservedElsewhere() bool {
	s := &l.sighting
	if s.head == nil {
		return false
	}
	local := s.head
	if meta, _ := l.cfg.Replica.Store.Lookup(l.headKey); meta.Version != s.checked { // the head may be very large
		s.checked = meta.Version
		local = l.store.LocalHead(l.number, s.head)
	}
	switch {
	case local == nil || !s.applies(l.cfg.Replica.Members.View()):
		s.head = nil
	case local.Reserved == s.Reservation:
		s.head = local
	case local.Sequence >= s.head.Sequence || local.Created != s.head.Created: // otherwise it is behind
		s.head = nil
	}
	return s.head != nil
}

// reserve commits a reservation, and writes all entries back, so that the head has room for the exclusive run. It
// does so within the deadline of ctx, because the reservation fixes the position of that run among all writes.
func (l *lane) reserve(ctx context.Context) error {
	if l.isReservedElsewhere() {
		return errReserved
	}
	l.ownReservation = head.Reservation{Node: l.cfg.Replica.Members.View().Self, ID: rand.Uint64()}
	err := l.runInternal(ctx, &Transaction{settles: true, Run: func(tx *Tx) error {
		if len(tx.head.Pins) > 0 {
			return errPinned
		}
		tx.control().Reserved = l.ownReservation
		return nil
	}})
	if err != nil {
		l.ownReservation = head.Reservation{} // if it was committed, the next round ends it
	}
	return err
}

// endOwnReservation writes the entries of an exclusive run back, and lets other transactions run again. If that
// fails, the next round of any node continues.
func (l *lane) endOwnReservation() {
	nothing := func(*Tx) error { return nil }
	for stored := -1; l.writeBacks.stored > stored && !sleep.IsClosed(l.closing); {
		stored = l.writeBacks.stored
		if l.runInternal(context.Background(), &Transaction{ReadOnly: true, settles: true, Run: nothing}) == nil {
			break
		}
	}
	l.ownReservation = head.Reservation{}
	_ = l.runInternal(context.Background(), &Transaction{Run: nothing}) // the maintainer retries
}

// turnAway returns a request that must wait for an exclusive run. Its client submits it again.
func (l *lane) turnAway(r *request) {
	if !r.isDone() {
		r.isTurnedAway = true
		l.complete(r, nil)
	}
}

func (l *lane) turnQueuedAway() {
	for _, r := range l.queue {
		l.turnAway(r)
	}
	l.queue = nil
}
