package atomicdb

import (
	"context"
	"maps"
	"time"

	"github.com/protocol7/snakes/replication"
)

const (
	// writeBackDelay is how long entries may wait for their write-back, so that a hot key needs few of them.
	writeBackDelay = 25 * time.Millisecond
	// earlyBytes is the size of the other entries from which they do not wait, because each commit repeats them.
	earlyBytes = 16 << 10
	// largeWriteBack is the size from which the next round waits for a write-back, for the same reason.
	largeWriteBack = 128 << 10
	// orphanAge is the number of commits after which any node writes an entry back. Until then, that is left
	// to its writer.
	orphanAge = 64
)

// writeBacks is the state of a lane's write-backs, of which one is in flight at a time.
type writeBacks struct {
	// stored maps the keys of entries to the stamps that a majority has.
	stored map[string]int64
	// due is when all entries are written back, or zero. isNewHead is set until the size of the committed head
	// has been checked.
	due       time.Time
	isNewHead bool

	// These fields describe the write-back in flight. result is nil if there is none.
	records []record
	bytes   int64
	result  chan error
}

func (w *writeBacks) isStored(key string, e *entry) bool { return w.stored[key] == e.stamp }

// noteHead is called with each head that is known to be committed.
func (w *writeBacks) noteHead(h *head) {
	maps.DeleteFunc(w.stored, func(key string, stamp int64) bool {
		return h.entries[key] == nil || h.entries[key].stamp != stamp
	})
	w.isNewHead = len(h.entries) > len(w.stored)
	if w.isNewHead && w.due.IsZero() {
		w.due = time.Now().Add(writeBackDelay)
	}
}

// continueWriteBack collects the result of a write-back and starts the next one, without waiting. It returns
// when to call it again, or 0 if that can wait for the next signal.
func (l *lane) continueWriteBack() (after time.Duration) {
	w := &l.writeBacks
	if len(w.result) > 0 {
		l.awaitWriteBack()
	}
	if w.result != nil || w.due.IsZero() {
		return 0
	}
	isOwn := func(e *entry) bool {
		return e.writer == l.cfg.Replica.Origin() || l.committed.sequence-e.sequence >= orphanAge
	}
	after = time.Until(w.due)
	switch {
	case after <= 0:
		w.due = time.Time{}
		l.startWriteBack(l.confirmedAt, 1, isOwn)
	case w.isNewHead:
		l.startWriteBack(l.confirmedAt, earlyBytes, func(e *entry) bool { return !e.isHot && isOwn(e) })
	}
	w.isNewHead = false
	return max(0, after)
}

// startWriteBack starts to write the selected entries of the committed head back, if they have at least
// minBytes.
func (l *lane) startWriteBack(ctx context.Context, minBytes int64, selects func(*entry) bool) {
	w := &l.writeBacks
	var keys []string
	bytes := int64(0)
	for key, e := range l.committed.entries {
		if selects(e) && !w.isStored(key, e) {
			keys = append(keys, key)
			bytes += e.size(key)
		}
	}
	if bytes < minBytes {
		return
	}
	records := make([]record, len(keys))
	for i, key := range keys {
		records[i] = l.committed.entries[key].record(key)
	}
	result := make(chan error, 1)
	w.records = records
	w.bytes = bytes
	w.result = result
	go func() { // the lane waits for it
		_, err := l.cfg.Coordinator.WriteBack(ctx, records, replication.LevelQuorum)
		result <- err
		l.signal()
	}()
}

// awaitWriteBack waits for the write-back in flight, if any. After an error, the entries stay in the head for
// a later one.
func (l *lane) awaitWriteBack() error {
	w := &l.writeBacks
	if w.result == nil {
		return nil
	}
	err := <-w.result
	if err == nil {
		for i := range w.records {
			w.stored[w.records[i].Key] = w.records[i].Version.Wall
		}
	}
	w.records = nil
	w.bytes = 0
	w.result = nil
	return err
}

func (l *lane) awaitLargeWriteBack() {
	if l.writeBacks.bytes >= largeWriteBack {
		l.awaitWriteBack()
	}
}

// settle writes all entries of the committed head back.
func (l *lane) settle() error {
	l.awaitWriteBack()
	l.startWriteBack(l.confirmedAt, 1, func(*entry) bool { return true })
	return l.awaitWriteBack()
}

// settle returns the current head of a database, once a majority has all its entries as records.
func (d *Databases) settle(ctx context.Context, number int) (h *head, _ error) {
	t := &Transaction{ReadOnly: true, isInternal: true, settles: true}
	t.Run = func(tx *Tx) error {
		h = tx.round.next
		return nil
	}
	err := d.do(ctx, number, t)
	return h, err
}
