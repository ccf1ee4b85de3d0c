package request

import (
	"runtime"
	"slices"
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

// schedule says when the queue of a Writer leaves:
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
	held     int   // calls of Gather under way
	timer    *time.Timer
}

// turn is the time in which a batch keeps the next one from leaving. It ends when as many replicas
// have answered as the writes of the batch need. A nil turn is that of writes that keep none from
// leaving.
type turn struct {
	writer  *Writer
	began   time.Time
	writes  int
	missing int // answers until it ends; guarded by Writer.mu
}

// Gather calls begin, and lets the writes that begin starts leave together. begin must not block,
// because the writes of others wait for it.
func (w *Writer) Gather(begin func()) {
	w.mu.Lock()
	w.schedule.held++
	w.mu.Unlock()
	defer func() { // also if begin panics and the caller recovers: no other write would ever leave
		w.mu.Lock()
		w.schedule.held--
		isDue := w.takeDue()
		w.mu.Unlock()
		if isDue {
			w.sendQueue()
		}
	}()
	begin()
}

// takeDue reports whether the queue is to leave at once, which is then up to the caller. The caller
// holds w.mu.
func (w *Writer) takeDue() bool {
	s := &w.schedule
	isDue := s.held == 0 && len(w.queue) > 0 && (!s.busy || s.expected > 0 && len(w.queue) >= s.expected)
	if isDue {
		s.busy, s.expected = true, 0
	}
	return isDue
}

// sendQueue sends the next batch.
func (w *Writer) sendQueue() {
	runtime.Gosched() // clients that are about to write join
	w.mu.Lock()
	batch, size := w.takeBatch()
	s, t := &w.schedule, &turn{writer: w, began: time.Now(), writes: len(batch), missing: 1}
	for _, next := range batch {
		t.missing = max(t.missing, next.need)
	}
	if size >= shortBatch {
		t = nil
	}
	if s.turn = t; t != nil {
		s.setTimer(w, maxTurn)
	}
	w.mu.Unlock()
	w.sendBatch(batch, t)
	if t == nil {
		w.sendNext()
	}
}

// sendBatch sends the writes that have a version immediately, and the others after a probe. It does not
// block.
func (w *Writer) sendBatch(batch []*queuedWrite, t *turn) {
	var stamped []*queuedWrite
	unstamped := slices.DeleteFunc(batch, func(next *queuedWrite) bool {
		if next.stamp.assign == nil {
			stamped = append(stamped, next)
		}
		return next.stamp.assign == nil
	})
	if len(unstamped) > 0 {
		w.sender.Running.Go(func() { w.sendProbed(unstamped, t) })
	}
	w.send(stamped, time.Time{}, t)
}

// takeBatch removes the next batch from the queue, and returns the size of its values. The caller
// holds w.mu.
func (w *Writer) takeBatch() (batch []*queuedWrite, size int) {
	n := 0
	for ; n < len(w.queue); n++ {
		more := len(w.queue[n].record.Value)
		if n > 0 && size+more+n*writeOverhead > maxBatch {
			break
		}
		size += more
	}
	batch = slices.Clone(w.queue[:n])
	w.queue = slices.Delete(w.queue, 0, n) // which lets go of the values
	return batch, size
}

// sendNext sends the queue without a pause, if there is one.
func (w *Writer) sendNext() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.schedule.busy = len(w.queue) > 0; w.schedule.busy {
		go w.sendQueue()
	}
}

// countAnswer notes that a replica has answered.
func (t *turn) countAnswer() {
	if t == nil {
		return
	}
	w := t.writer
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.schedule
	if t.missing--; t.missing > 0 || s.turn != t {
		return
	}
	s.turn = nil
	if s.expected = len(w.queue) + t.writes; s.expected == 1 { // any write would end the pause
		s.busy, s.expected = false, 0
		s.timer.Stop()
		return
	}
	s.setTimer(w, time.Since(t.began))
}

// end ends the turn of a batch that was not sent.
func (t *turn) end() {
	if t != nil {
		t.writer.mu.Lock()
		t.missing = 1
		t.writer.mu.Unlock()
		t.countAnswer()
	}
}

// countStore is countAnswer for this node's store.
func (t *turn) countStore() {
	if t.countAnswer(); t == nil {
		return
	}
	t.writer.mu.Lock()
	defer t.writer.mu.Unlock()
	if s := &t.writer.schedule; s.turn == t {
		took := time.Since(t.began)
		s.setTimer(t.writer, min(peerShare*took, maxTurn-took))
	}
}

// setTimer ends the turn or pause after d. The caller holds w.mu.
func (s *schedule) setTimer(w *Writer, d time.Duration) {
	if s.timer == nil {
		s.timer = time.AfterFunc(d, w.expire)
	} else {
		s.timer.Reset(d)
	}
}

// expire ends a turn that takes too long, or a pause. If it comes late and finds the next one, that
// one is shorter, which does no harm.
func (w *Writer) expire() {
	w.mu.Lock()
	s := &w.schedule
	isWaiting := s.turn != nil || s.expected > 0
	s.turn, s.expected = nil, 0
	w.mu.Unlock()
	if isWaiting {
		w.sendNext()
	}
}
