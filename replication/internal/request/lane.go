package request

import (
	"runtime"
	"slices"
	"sync"
	"time"
)

const (
	// Up to shortBatch bytes of values take hardly longer than a sync of the disk. So the next writes
	// wait for such a batch, and share the syncs after it.
	shortBatch = 256 << 10
	// maxTurn is how long they wait at most: a store may itself wait, for a key that others write.
	maxTurn = 20 * time.Millisecond
	// peerShare is how many times as long as this node's store took they wait for other nodes, which
	// may be slow or silent.
	peerShare = 3
)

// lane gathers writes into batches. It is safe for concurrent use.
type lane struct {
	// send sends a batch without blocking, and counts the answers in the turn.
	send func(batch []*queuedWrite, t *turn)

	mu       sync.Mutex // guards the fields below
	schedule schedule
	queue    []*queuedWrite // oldest first
}

// enqueue adds a write whose request waits for need replies, and sends the queue if it is due.
func (l *lane) enqueue(next *queuedWrite, need int) {
	next.need = min(need, len(next.calls))
	l.mu.Lock()
	l.queue = append(l.queue, next)
	isDue := l.takeDue()
	l.mu.Unlock()
	if isDue {
		l.sendQueue()
	}
}

// schedule says when the queue of a lane leaves:
//
//	       a write              enough replicas have answered
//	idle ──────────▶ turn of a batch ──────────▶ pause ──────▶ turn of the next batch
//	                      └──────────── they take too long ────────┘
//
// In the pause, the clients that were answered come back with their next writes, which join those
// that wait. It ends when as many writes have come as there are clients, and is as long as the turn
// at most. Without it, each batch would have half of the clients, and there would be twice as many
// syncs.
type schedule struct {
	busy     bool  // else idle
	turn     *turn // of the batch under way
	expected int   // in a pause: so many writes end it
	held     int   // calls of gather under way
	timer    *time.Timer
}

// turn is the time in which a batch keeps the next one from leaving. It ends when as many replicas
// have answered as the writes of the batch need. A nil turn is that of writes that keep none from
// leaving.
type turn struct {
	lane    *lane
	began   time.Time
	writes  int
	missing int // answers until it ends; guarded by lane.mu
}

// gather calls begin, and lets the writes that begin starts leave together. begin must not block,
// because the writes of others wait for it.
func (l *lane) gather(begin func()) {
	l.mu.Lock()
	l.schedule.held++
	l.mu.Unlock()
	defer func() { // also if begin panics and the caller recovers: no other write would ever leave
		l.mu.Lock()
		l.schedule.held--
		isDue := l.takeDue()
		l.mu.Unlock()
		if isDue {
			l.sendQueue()
		}
	}()
	begin()
}

// takeDue reports whether the queue is to leave at once, which is then up to the caller. The caller
// holds l.mu.
func (l *lane) takeDue() bool {
	s := &l.schedule
	isDue := s.held == 0 && len(l.queue) > 0 && (!s.busy || s.expected > 0 && len(l.queue) >= s.expected)
	if isDue {
		s.busy = true
		s.expected = 0
	}
	return isDue
}

// sendQueue sends the next batch.
func (l *lane) sendQueue() {
	runtime.Gosched() // clients that are about to write join
	l.mu.Lock()
	batch, size := l.takeBatch()
	s := &l.schedule
	t := &turn{lane: l, began: time.Now(), writes: len(batch), missing: 1}
	for _, next := range batch {
		t.missing = max(t.missing, next.need)
	}
	if size >= shortBatch {
		t = nil
	}
	if s.turn = t; t != nil {
		s.setTimer(l, maxTurn)
	}
	l.mu.Unlock()
	l.send(batch, t)
	if t == nil {
		l.sendNext()
	}
}

// takeBatch removes the next batch from the queue, and returns the size of its values. The caller
// holds l.mu.
func (l *lane) takeBatch() (batch []*queuedWrite, size int) {
	n := 0
	for ; n < len(l.queue); n++ {
		more := len(l.queue[n].record.Value)
		if n > 0 && size+more+n*writeOverhead > maxBatch {
			break
		}
		size += more
	}
	batch = slices.Clone(l.queue[:n])
	l.queue = slices.Delete(l.queue, 0, n) // which lets go of the values
	return batch, size
}

// sendNext sends the queue without a pause, if there is one.
func (l *lane) sendNext() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.schedule.busy = len(l.queue) > 0; l.schedule.busy {
		go l.sendQueue()
	}
}

// countAnswer notes that a replica has answered.
func (t *turn) countAnswer() {
	if t == nil {
		return
	}
	l := t.lane
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.schedule
	if t.missing--; t.missing > 0 || s.turn != t {
		return
	}
	s.turn = nil
	if s.expected = len(l.queue) + t.writes; s.expected == 1 { // any write would end the pause
		s.busy = false
		s.expected = 0
		s.timer.Stop()
		return
	}
	s.setTimer(l, time.Since(t.began))
}

// end ends the turn of a batch that was not sent.
func (t *turn) end() {
	if t != nil {
		t.lane.mu.Lock()
		t.missing = 1
		t.lane.mu.Unlock()
		t.countAnswer()
	}
}

// countStore is countAnswer for this node's store.
func (t *turn) countStore() {
	if t.countAnswer(); t == nil {
		return
	}
	t.lane.mu.Lock()
	defer t.lane.mu.Unlock()
	if s := &t.lane.schedule; s.turn == t {
		took := time.Since(t.began)
		s.setTimer(t.lane, min(peerShare*took, maxTurn-took))
	}
}

// setTimer ends the turn or pause after d. The caller holds l.mu.
func (s *schedule) setTimer(l *lane, d time.Duration) {
	if s.timer == nil {
		s.timer = time.AfterFunc(d, l.expire)
	} else {
		s.timer.Reset(d)
	}
}

// expire ends a turn that takes too long, or a pause. If it comes late and finds the next one, that
// one is shorter, which does no harm.
func (l *lane) expire() {
	l.mu.Lock()
	s := &l.schedule
	isWaiting := s.turn != nil || s.expected > 0
	s.turn = nil
	s.expected = 0
	l.mu.Unlock()
	if isWaiting {
		l.sendNext()
	}
}
