package request

import (
	"runtime"
	"slices"
	"sync"
	"time"
)

const (
	// shortBatch is the size up to which a batch takes hardly longer than one fsync. Later writes
	// wait for such a batch, and then share the next fsync.
	shortBatch = 256 << 10
	// maxTurn limits that wait, because the store may itself be waiting for a contended key.
	maxTurn = 20 * time.Millisecond
	// peerShare limits the wait for peers, which may be slow or silent, to this multiple of the
	// time that the local store took.
	peerShare = 3
)

// lane groups writes into batches (group commit). It is safe for concurrent use.
type lane struct {
	// send sends a batch without blocking, and counts the replies in t.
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

// schedule is the state machine that decides when a lane sends its queue:
//
//	       a write              enough replicas have replied
//	idle ──────────▶ turn of a batch ──────────▶ pause ──────▶ turn of the next batch
//	                      └──────────────── timeout ───────────────┘
//
// During the pause, the clients of the last batch return with their next writes. The pause lasts
// until all of them have returned, but no longer than the turn took. Without it, each batch would
// serve half of the clients and there would be twice as many fsyncs.
type schedule struct {
	busy     bool  // false in the idle state
	turn     *turn // of the batch in flight
	expected int   // the queue length that ends the pause; 0 outside a pause
	held     int   // calls of gather in progress
	timer    *time.Timer
}

// turn is the period in which a batch in flight holds back the next one. It lasts until as many
// replicas have replied as the writes of the batch need. A batch with a nil turn holds back
// nothing.
type turn struct {
	lane    *lane
	began   time.Time
	writes  int
	missing int // replies that are still needed; guarded by lane.mu
}

// gather calls begin, and sends the writes that begin starts in one batch. begin must not block,
// because other clients' writes wait for it.
func (l *lane) gather(begin func()) {
	l.mu.Lock()
	l.schedule.held++
	l.mu.Unlock()
	defer func() { // even if begin panics, because the lane would otherwise be blocked permanently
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

// takeDue reports whether the queue is due, in which case the caller must send it. The caller holds
// l.mu.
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
	runtime.Gosched() // lets clients that are about to write join the batch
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
	s.turn = t
	if t != nil {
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
	l.queue = slices.Delete(l.queue, 0, n) // clears the entries, so that the values can be freed
	return batch, size
}

// sendNext sends any queued writes without a pause.
func (l *lane) sendNext() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.schedule.busy = len(l.queue) > 0
	if l.schedule.busy {
		go l.sendQueue()
	}
}

// countReply records that a replica has replied to the batch.
func (t *turn) countReply() {
	if t == nil {
		return
	}
	l := t.lane
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.schedule
	t.missing--
	if t.missing > 0 || s.turn != t {
		return
	}
	s.turn = nil
	s.expected = len(l.queue) + t.writes
	if s.expected == 1 { // any write would end the pause
		s.busy = false
		s.expected = 0
		s.timer.Stop()
		return
	}
	s.setTimer(l, time.Since(t.began))
}

// cancel finishes the turn of a batch that was not sent.
func (t *turn) cancel() {
	if t != nil {
		t.lane.mu.Lock()
		t.missing = 1
		t.lane.mu.Unlock()
		t.countReply()
	}
}

// countStore is countReply for the local store.
func (t *turn) countStore() {
	t.countReply()
	if t == nil {
		return
	}
	t.lane.mu.Lock()
	defer t.lane.mu.Unlock()
	if s := &t.lane.schedule; s.turn == t {
		took := time.Since(t.began)
		s.setTimer(t.lane, min(peerShare*took, maxTurn-took))
	}
}

// setTimer limits the current turn or pause to d. The caller holds l.mu.
func (s *schedule) setTimer(l *lane, d time.Duration) {
	if s.timer == nil {
		s.timer = time.AfterFunc(d, l.expire)
	} else {
		s.timer.Reset(d)
	}
}

// expire finishes a turn or a pause when its timer fires. A late timer may shorten the next one,
// which is harmless.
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
