package coordinator

import (
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/request"
	"github.com/protocol7/snakes/replication/version"
)

// ErrUnconfirmed means that ConfirmHead could not confirm the local records without repairing them.
var ErrUnconfirmed = errors.New("a majority has not confirmed the local records")

// HeadConfirmation is the result of ConfirmHead.
type HeadConfirmation struct {
	// Newest is a head that is at least as new as any that was committed before the argument was read.
	Newest kv.Record
	// IsNewestCommitted is set if a majority has Newest, and IsLocalCommitted if Newest shows that the argument is
	// committed.
	IsNewestCommitted, IsLocalCommitted bool
	Receipt                             kv.Receipt
}

// ConfirmHead checks in one round trip that a majority has no newer write-backs than the local ones in known, and
// finds the newest head. local is this node's head from before those records were read.
//
// It repairs nothing, so it never disturbs a proposer. The error is ErrUnconfirmed, or a *QuorumError after a timeout.
func (c *Coordinator) ConfirmHead(local kv.Record, known []kv.KeyVersion) (found HeadConfirmation, _ error) {
	view := c.replica.Members.View()
	if !view.ServesOne || !view.Synced || len(known) >= maxRoundKeys || c.enter() != nil {
		return found, ErrUnconfirmed
	}
	defer c.leave()
	keyAt := func(i int) string {
		if i == 0 {
			return local.Key
		}
		return known[i-1].Key
	}
	round, first := c.joinRound(context.Background(), &c.quorumReads, quorum.LevelQuorum, 1+len(known), keyAt)
	found = HeadConfirmation{Newest: local, Receipt: round.receipt}
	if round.timedOut {
		return found, round.errorFor(false)
	}
	isStored := true
	roundTrip := time.Since(round.Began)
	for _, reply := range round.replies {
		head := &reply.outcomes[first]
		if head.Err != nil || !areNoNewer(reply.outcomes[first+1:], known) {
			return found, ErrUnconfirmed
		}
		if !c.awaitLocal(&found.Newest, head.Current.Version, min(roundTrip, request.HedgeAfter)) {
			isStored = false
			found.Newest.Key = local.Key // awaitLocal clears the record if it is not in memory
			if !c.fetchHead(&found.Newest, reply.peer, head.Current, roundTrip+request.HedgeAfter) {
				return found, ErrUnconfirmed
			}
		}
	}
	if round.err != nil || c.replica.Members.View() != view {
		return found, ErrUnconfirmed
	}
	newest := found.Newest.Version
	found.Receipt.Version = newest
	found.IsNewestCommitted = isStored && round.confirms(first, newest)
	// A Series keeps its ballot only after a commit.
	found.IsLocalCommitted = newest != local.Version && newest.Origin == local.Version.Origin &&
		newest.Timestamp == local.Version.Timestamp
	return found, nil
}

// areNoNewer reports whether the first outcomes show no later writes than those in known.
func areNoNewer(outcomes []kv.Outcome, known []kv.KeyVersion) bool {
	for i := range known {
		o := &outcomes[i]
		isNewer := o.Current.Version.Compare(known[i].Version) > 0 && !o.Current.Version.IsSameWrite(known[i].Version)
		if isNewer || o.Err != nil && !errors.Is(o.Err, kv.ErrNotFound) {
			return false
		}
	}
	return true
}

// awaitLocal replaces a local record that is older than v by one that is not, which is usually in flight. It reports
// whether that has arrived within timeout.
func (c *Coordinator) awaitLocal(record *kv.Record, v version.Version, timeout time.Duration) bool {
	var limit <-chan time.Time
	for key := record.Key; record.Version.Compare(v) < 0; {
		changed := c.replica.Changed.Wait()
		if isKnown := c.recallInto(record, key); !isKnown || record.Version.Compare(v) >= 0 {
			return isKnown
		}
		if limit == nil {
			limit = time.After(timeout)
		}
		select {
		case <-changed:
		case <-limit:
			return false
		}
	}
	return true
}

// fetchHead replaces a head by the one that a peer has reported, or by a newer one, and reports whether that was
// possible within timeout. Reads therefore need not wait while this node's disk syncs that head.
func (c *Coordinator) fetchHead(head *kv.Record, peer string, reported kv.Meta, timeout time.Duration) bool {
	if last := c.fetchedHead.Load(); last != nil && last.Key == head.Key && last.Version == reported.Version {
		*head = *last
		return true
	}
	if reported.Size >= kv.LargeMessage { // the fetch would compete with the copy that the proposer is sending
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	fetched, err := c.fetchFrom(ctx, peer, head.Key)
	if err != nil || fetched.Version.Compare(reported.Version) < 0 {
		return false
	}
	c.fetchedHead.Store(&fetched)
	*head = fetched
	return true
}
