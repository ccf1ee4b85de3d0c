package redis

import (
	"errors"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/keyevents"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
)

const (
	// invalidateChannel carries the invalidations for a RESP2 target.
	invalidateChannel = "__redis__:invalidate"
	// redirectDelay is the time between a reply and an invalidation that refers to it on another connection.
	// undici-cache-redis needs a further round trip before it caches a reply, and ignores earlier invalidations.
	redirectDelay = 100 * time.Millisecond
	// maxWaitingChanges is the backlog in bytes above which a target gets a flush instead of the changes.
	maxWaitingChanges = 4 << 20
	// broadcastRetry is the pause between two attempts to follow prefixes again. Each attempt causes a flush.
	broadcastRetry = time.Second
)

// invalidation is a message for a target. Key is empty if the message is part of a flush.
type invalidation struct {
	keyevents.Change
	isNull bool       // it invalidates all keys
	batch  *time.Time // whose replies it must follow, or nil; see tracker.batch
}

// closeReader closes t and its reader, which would otherwise keep filling a cache that gets no invalidations.
func (t *tracker) closeReader() {
	if wasEnded := t.close(); !wasEnded {
		t.reader.drain()
	}
}

// close frees t, and reports whether its reader had already left it. Any goroutine may call it.
func (t *tracker) close() (wasEnded bool) {
	t.target.trackers.remove(t)
	t.mu.Lock()
	defer t.mu.Unlock()
	wasEnded = t.isEnded
	t.isEnded = true
	t.forget()
	t.queue = nil
	t.queuedBytes = 0
	t.account()
	if t.stop != nil {
		t.stop()
	}
	return wasEnded
}

// feed queues the invalidations that are due on the target, which must have no pending replies.
func (t *tracker) feed() {
	target := t.target
	if !t.allows(target.client.Grant) {
		t.closeReader()
		target.conn.CloseAfterReplies()
		return
	}
	if target.transaction.isOpen() {
		return
	}
	due, isLast := t.takeDue()
	defer t.noteSent(due)
	for _, next := range due {
		names := resp.Reply{Kind: resp.Null}
		if !next.isNull {
			names = resp.List(bulk(next.Name)) // ioredis would join several names with commas
		}
		switch {
		case target.client.Protocol >= 3:
			target.conn.Reply(push(bulk("invalidate"), names))
		case t.isRedirected && target.subscriptions.IsSubscribed():
			target.conn.Reply(push(bulk("message"), bulk(invalidateChannel), names))
		}
		if target.conn.Overflow() != nil {
			return
		}
	}
	if isLast {
		t.close()
	}
}

// noteSent releases the memory of the invalidations that have left the queue.
func (t *tracker) noteSent(sent []invalidation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.queuedBytes == 0 || len(sent) == 0 && len(t.queue) > 0 {
		return
	}
	t.queuedBytes = 0
	for _, next := range t.queue {
		t.queuedBytes += entryBytes(next.Key, next.Name)
	}
	t.account()
}

// takeDue returns the invalidations to send now, and whether they are the last ones of t. New changes stay in the hub
// until the queue is empty.
func (t *tracker) takeDue() (due []invalidation, isLast bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	due = t.dequeue(nil)
	if len(t.queue) == 0 {
		t.collect()
		due = t.dequeue(due)
	}
	return due, t.isEnded && len(t.queue) == 0
}

// collect fills the queue. The caller holds t.mu.
func (t *tracker) collect() {
	mustFlush := !t.flushAt.IsZero() && !time.Now().Before(t.flushAt)
	if t.changes != nil {
		hasMissed := t.changes.ReceiveFew(maxWaitingChanges, t.enqueue) != nil
		mustFlush = mustFlush || hasMissed || t.isRedirected && t.target.draining.Err() != nil
	}
	if !mustFlush {
		return
	}
	reads := t.reads
	wasFollowing := t.changes != nil
	t.forget()
	if t.isRedirected { // undici-cache-redis ignores a null
		for _, read := range reads {
			t.add(invalidation{Change: keyevents.Change{Name: read.name}, batch: read.batch})
		}
	}
	t.add(invalidation{isNull: true, batch: t.batch})

	// Subscribing can take seconds, so BCAST first sends this flush, and another one after each attempt.
	switch {
	case !t.isBroadcast || t.isEnded || t.target.draining.Err() != nil:
	case wasFollowing:
		t.flushIn(0)
	case t.subscribe(t.options.Prefixes) != nil:
		t.forget()
		t.flushIn(broadcastRetry)
	}
}

// errMustFlush is returned by enqueue if a flush must replace the invalidations.
var errMustFlush = errors.New("the cache of the client must be flushed")

// enqueue queues the invalidation for a change. The caller holds t.mu.
func (t *tracker) enqueue(d pubsub.Delivery) error {
	next := invalidation{Change: keyevents.ChangeOf(d.Message())}
	if next.IsFlush {
		return t.noteFlush(next.Key)
	}
	if t.queuedBytes > backpressure.SmallBody && t.reader.server.tracking.isScarce() {
		return errMustFlush
	}
	next.batch = t.reads[next.Key].batch
	if t.options.NoLoop && t.batch != nil { // the change may be a write whose reply is pending
		next.batch = t.batch
	}
	if !t.isBroadcast || strings.HasPrefix(next.Key, t.scope) {
		t.add(next)
	}
	return nil
}

// noteFlush is enqueue for the flush of the database with the given prefix.
func (t *tracker) noteFlush(prefix string) error {
	if t.isBroadcast && (strings.HasPrefix(prefix, t.scope) || strings.HasPrefix(t.scope, prefix)) {
		t.add(invalidation{isNull: true, batch: t.batch})
	}
	for key := range t.reads {
		if strings.HasPrefix(key, prefix) {
			return errMustFlush
		}
	}
	return nil
}

// add appends to the queue. The caller holds t.mu.
func (t *tracker) add(next invalidation) {
	t.queue = append(t.queue, next)
	t.queuedBytes += entryBytes(next.Key, next.Name)
	t.account()
}

// dequeue moves the invalidations that are due from the queue to due. The caller holds t.mu.
func (t *tracker) dequeue(due []invalidation) []invalidation {
	for ; len(t.queue) > 0; t.queue = t.queue[1:] {
		next := t.queue[0]
		if !t.isDue(next) {
			return due
		}
		if next.Key != "" && t.isOwnWrite(next.Change) {
			continue
		}
		if next.Key != "" && !t.isBroadcast {
			read, isTracked := t.reads[next.Key]
			if !isTracked {
				continue
			}
			next.Name = read.name
			if t.hasPassed(read.batch) { // otherwise the client may cache a later read after this invalidation
				t.unfollow(next.Key)
			}
		}
		due = append(due, next)
	}
	t.queue = nil
	return due
}

func (t *tracker) unfollow(key string) {
	t.readBytes -= entryBytes(key, t.reads[key].name)
	t.account()
	delete(t.reads, key)
	if t.changes != nil {
		t.changes.Unsubscribe(pubsub.Channel, key)
	}
}

// hasPassed reports whether the client will process a message after the replies of batch.
func (t *tracker) hasPassed(batch *time.Time) bool {
	if batch == nil || t.target == t.reader {
		return true
	}
	return !batch.IsZero() && time.Since(*batch) >= redirectDelay
}

// isDue reports whether next may be sent. If not, the target is woken later. The caller holds t.mu.
func (t *tracker) isDue(next invalidation) bool {
	if t.hasPassed(next.batch) || t.target.draining.Err() != nil {
		return true
	}
	if !next.batch.IsZero() { // otherwise noteRepliesSent wakes the target
		t.wakeIn(&t.queueWake, redirectDelay-time.Since(*next.batch))
	}
	return false
}

// isOwnWrite reports whether NOLOOP suppresses a change. A record does not name its writer, and can combine the writes
// of several clients, so only a change to exactly the state that the reader has written counts. The caller holds t.mu.
func (t *tracker) isOwnWrite(change keyevents.Change) bool {
	key := keyevents.DigestOf([]byte(change.Key))
	state, hasWritten := t.ownWrites[key]
	delete(t.ownWrites, key)
	if !hasWritten || state != change.After {
		return false
	}
	t.flushIn(maxCacheAge) // another connection of the client may have read a state in between
	return true
}

// flushIn plans a flush, unless an earlier one is planned. The caller holds t.mu.
func (t *tracker) flushIn(delay time.Duration) {
	if at := time.Now().Add(delay); t.flushAt.IsZero() || at.Before(t.flushAt) {
		t.flushAt = at
		t.wakeIn(&t.flushWake, delay)
	}
}

func (t *tracker) wakeIn(timer **time.Timer, delay time.Duration) {
	if *timer == nil {
		*timer = time.AfterFunc(delay, t.target.conn.WakeFeed)
	} else {
		(*timer).Reset(delay)
	}
}

// forget stops following all keys. The caller holds t.mu.
func (t *tracker) forget() {
	if t.changes != nil {
		t.changes.Close()
	}
	if t.flushWake != nil {
		t.flushWake.Stop()
	}
	t.changes = nil
	t.reads = nil
	t.readBytes = 0
	t.account()
	t.ownWrites = nil
	t.flushAt = time.Time{}
}
