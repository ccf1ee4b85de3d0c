package kv

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// LargeMessage is the size from which the transfer of a message may outlast leases and timeouts on a narrow link.
	LargeMessage = 256 << 10
	// SlowTransfer is the time after which such a message reports its progress. Faster ones need no allowance, which
	// would only delay the detection of a failure.
	SlowTransfer = 50 * time.Millisecond
	// progressTime is how long a transfer counts as active after its last progress. It covers two retransmissions in a
	// row, and the bytes that are still in the socket buffer after the last write.
	progressTime = 700 * time.Millisecond
	// transferPause is how often Await checks its condition.
	transferPause = 2 * time.Millisecond
)

// Transfers tracks the slow transfers of large messages between this node and its peers, so that timeouts can tell them
// from silence. The zero value is ready to use, and it is safe for concurrent use.
type Transfers struct {
	byPeer     sync.Map // of progress
	receivedAt atomic.Pointer[time.Time]
	byOrigin   sync.Map // the time of the last progress of each process's requests
}

// progress is a period in which the transfers with a peer have been active.
type progress struct{ first, last time.Time }

func (t *Transfers) progressOf(id string) progress {
	found, _ := t.byPeer.Load(id)
	p, _ := found.(progress)
	return p
}

// NoteProgress records that a part of a message has just been sent to a peer, or received from it.
func (t *Transfers) NoteProgress(id string) {
	now := time.Now()
	p := t.progressOf(id)
	if now.Sub(p.last) >= progressTime {
		p.first = now
	}
	p.last = now
	t.byPeer.Store(id, p)
}

// NoteRequest records that such a part belongs to a request, which may be a write, from the process origin.
func (t *Transfers) NoteRequest(origin uint64) {
	now := time.Now()
	if !t.IsReceiving() {
		t.byOrigin.Clear()
	}
	t.receivedAt.Store(&now)
	t.byOrigin.Store(origin, now)
}

// IsReceivingFrom reports whether a request from the process origin is making progress.
func (t *Transfers) IsReceivingFrom(origin uint64) bool {
	at, found := t.byOrigin.Load(origin)
	return found && time.Since(at.(time.Time)) < progressTime
}

// ProgressAt returns the time of the last progress with a peer, or zero.
func (t *Transfers) ProgressAt(id string) time.Time { return t.progressOf(id).last }

// IsBurst is IsActive, except for a link that has been saturated for longer than any one write may take.
func (t *Transfers) IsBurst(id string) bool {
	return t.IsActive(id) && time.Since(t.progressOf(id).first) < DefaultTimeout
}

// IsActive reports whether a transfer to or from a peer is making progress.
func (t *Transfers) IsActive(id string) bool { return time.Since(t.ProgressAt(id)) < progressTime }

// IsReceiving reports whether a request from any peer is making progress.
func (t *Transfers) IsReceiving() bool {
	at := t.receivedAt.Load()
	return at != nil && time.Since(*at) < progressTime
}

// Await waits until hasArrived returns true, as long as a large message may be arriving, for at most DefaultTimeout or
// until ctx is done. It is for callers that would otherwise request a second copy of a record that is in flight.
func (t *Transfers) Await(ctx context.Context, hasArrived func() bool) (ok bool) {
	for began := time.Now(); ctx.Err() == nil && !hasArrived(); time.Sleep(transferPause) {
		if waited := time.Since(began); waited >= DefaultTimeout || waited >= 2*SlowTransfer && !t.IsReceiving() {
			break
		}
	}
	return hasArrived()
}
