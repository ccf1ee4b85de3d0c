package request

import (
	"runtime"
	"slices"
	"sync"
	"time"
)

const (
	// maxBatch limits the size of a batch with several writes. Such a batch fits into one frame
	// between nodes and one append to the journal.
	maxBatch = 1 << 20
	// shortBatch is the size up to which a batch takes hardly longer than one fsync. Later writes
	// wait for such a batch, and then share the next fsync.
	shortBatch = 256 << 10
	// maxTurn limits that wait, because the store may itself be waiting for a contended key.
	maxTurn = 20 * time.Millisecond
	// peerShare limits the wait for peers, which may be slow or silent, to this multiple of the
	// time that the local store took.
	peerShare = 3
)

// Lane groups writes into batches (group commit). Writes that arrive while a batch is in flight form
// the next batch, see Turn. If no batch is in flight, a write is sent immediately. A Lane is safe for
// concurrent use.
type Lane[T any] struct {
	schedule
	size  func(T) int
	send  func(batch []T, t *Turn)
	queue []T // oldest first; guarded by mu
}

// NewLane returns an idle lane. size returns the length of the value of a write. send owns the batch
// and must not block. It must pass t to the method that sends the records, or else cancel or skip it.
func NewLane[T any](size func(T) int, send func(batch []T, t *Turn)) *Lane[T] {
	l := &Lane[T]{size: size, send: send}
	l.sendQueue = l.sendBatch
	return l
}

// Enqueue adds writes, and sends the queue if it is due.
func (l *Lane[T]) Enqueue(writes ...T) {
	l.mu.Lock()
	l.queue = append(l.queue, writes...)
	l.queued = len(l.queue)
	isDue := l.takeDue()
	l.mu.Unlock()
	if isDue {
		l.sendBatch()
	}
}

// sendBatch sends the next batch.
func (l *Lane[T]) sendBatch() {
	runtime.Gosched() // lets clients that are about to write join the batch
	l.mu.Lock()
	batch, size := l.takeBatch()
	var t *Turn
	if size < shortBatch {
		t = &Turn{schedule: &l.schedule, began: time.Now(), writes: len(batch), missing: 1}
		l.setTimer(maxTurn)
	}
	l.turn = t
	l.mu.Unlock()
	l.send(batch, t)
	if t == nil {
		l.sendNext()
	}
}

// takeBatch removes the next batch from the queue, and returns the size of its values. The caller
// holds l.mu.
func (l *Lane[T]) takeBatch() (batch []T, size int) {
	n := 0
	for ; n < len(l.queue); n++ {
		more := l.size(l.queue[n])
		if n > 0 && size+more+n*writeOverhead > maxBatch {
			break
		}
		size += more
	}
	batch = slices.Clone(l.queue[:n])
	l.queue = slices.Delete(l.queue, 0, n) // clears the entries, so that the values can be freed
	l.queued = len(l.queue)
	return batch, size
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
	sendQueue func() // sends the next batch

	mu       sync.Mutex // guards the fields below
	queued   int        // the length of the queue
	busy     bool       // false in the idle state
	turn     *Turn      // of the batch in flight
	expected int        // the queue length that ends the pause; 0 outside a pause
	timer    *time.Timer
}

// Turn is the period in which a batch in flight holds back the next one. It lasts until as many
// replicas have replied as the writes of the batch need. A batch with a nil Turn holds back
// nothing.
type Turn struct {
	schedule *schedule
	began    time.Time
	writes   int
	missing  int // replies that are still needed; guarded by schedule.mu
}

// takeDue reports whether the queue is due, in which case the caller must send it. The caller holds
// s.mu.
func (s *schedule) takeDue() bool {
	isDue := s.queued > 0 && (!s.busy || s.expected > 0 && s.queued >= s.expected)
	if isDue {
		s.busy = true
		s.expected = 0
	}
	return isDue
}

// sendNext sends any queued writes without a pause.
func (s *schedule) sendNext() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy = s.queued > 0
	if s.busy {
		go s.sendQueue()
	}
}

// expect sets the number of replies that finish the turn.
func (t *Turn) expect(replies int) {
	if t == nil {
		return
	}
	t.schedule.mu.Lock()
	defer t.schedule.mu.Unlock()
	t.missing = replies
}

// countReply records that a replica has replied to the batch.
func (t *Turn) countReply() {
	if t == nil {
		return
	}
	s := t.schedule
	s.mu.Lock()
	defer s.mu.Unlock()
	t.missing--
	if t.missing > 0 || s.turn != t {
		return
	}
	s.turn = nil
	s.expected = s.queued + t.writes
	if s.expected == 1 { // any write would end the pause
		s.busy = false
		s.expected = 0
		s.timer.Stop()
		return
	}
	s.setTimer(time.Since(t.began))
}

// Cancel finishes the turn of a batch that was not sent.
func (t *Turn) Cancel() {
	t.expect(1)
	t.countReply()
}

// Skip finishes a turn immediately and without a pause, so that its batch holds back nothing.
func (t *Turn) Skip() {
	if t != nil {
		t.schedule.expire()
	}
}

// countStore is countReply for the local store.
func (t *Turn) countStore() {
	if t == nil {
		return
	}
	t.countReply()
	s := t.schedule
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.turn == t {
		took := time.Since(t.began)
		s.setTimer(min(peerShare*took, maxTurn-took))
	}
}

// setTimer limits the current turn or pause to d. The caller holds s.mu.
func (s *schedule) setTimer(d time.Duration) {
	if s.timer == nil {
		s.timer = time.AfterFunc(d, s.expire)
	} else {
		s.timer.Reset(d)
	}
}

// expire finishes a turn or a pause when its timer fires. A late timer may shorten the next one,
// which is harmless.
func (s *schedule) expire() {
	s.mu.Lock()
	isWaiting := s.turn != nil || s.expected > 0
	s.turn = nil
	s.expected = 0
	s.mu.Unlock()
	if isWaiting {
		s.sendNext()
	}
}
