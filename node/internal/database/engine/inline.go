package engine

import (
	"fmt"
	"runtime/debug"

	"github.com/protocol7/snakes/replication"
)

// runInline is like submit, but runs the first round for r in the caller's goroutine. That saves waking two goroutines,
// which costs more than a small read. It returns false and does nothing unless the lane is idle. l may be nil.
func (l *lane) runInline(r *request) bool {
	// Maintenance is not portable. The lane's goroutine must see it, to drop it if it is obsolete.
	isPlain := r.exclusive == nil && len(r.transactions) > 0 && r.transactions[0].Portable != nil
	if l == nil || !isPlain || replication.TimeLeft(r.ctx) < minTimeLeft {
		return false
	}
	select {
	case <-l.vacant:
	default:
		return false
	}
	if !l.canLend() || l.hasMessages() {
		l.vacant <- struct{}{}
		return false
	}
	defer crashOnPanic()
	r.done = make(chan struct{})
	l.queue = append(l.queue, r)
	l.step()
	l.setAlarm(l.writeBacks.poll())
	if !l.canLend() {
		l.signal()
	}
	l.vacant <- struct{}{}
	return true
}

// canLend reports whether the lane awaits nothing but one client and its write-backs. Concurrent clients need the
// lane's goroutine, which gathers them for one round.
func (l *lane) canLend() bool {
	return l.clients <= 1 && len(l.queue) == 0 && l.exclusive == nil && l.waiters.isEmpty() &&
		l.sighting.head == nil && !l.turns.wasReserved
}

// hasMessages reports whether the inbox has something that a new request must not overtake.
func (l *lane) hasMessages() bool {
	in := &l.inbox
	in.Lock()
	defer in.Unlock()
	return in.exclusive != nil || len(in.requests)+len(in.cancelled)+len(in.released) > 0
}

// crashOnPanic ends the process, as a panic in the lane's goroutine does. A server that recovers the panics of its
// clients' goroutines would otherwise continue with a lane that nobody can use.
func crashOnPanic() {
	if value := recover(); value != nil {
		go panic(fmt.Sprintf("%v\n\n%s", value, debug.Stack()))
		select {}
	}
}
