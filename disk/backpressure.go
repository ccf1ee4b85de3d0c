package disk

import (
	"sync"
	"time"
)

// The journal accepts new keys much faster than their files can be created. One measure, the fill level
// of the backlog, balances the two: as it rises, the flusher first stops pausing, and then writers are
// delayed until they match its rate.
const (
	// From hurryFill on, the pauses of the flusher shrink. They end at delayFill, where delays start.
	hurryFill = 0.5
	delayFill = 0.75
	// maxLagFactor times the checkpoint threshold is the limit of the backlog in bytes. The journal holds the
	// backlog at the start of a checkpoint and that at its end, so this is less than half of maxJournalFactor.
	maxLagFactor = 1.75
	// maxByteFill caps the level that bytes cause, because the limit of the journal is their hard limit.
	maxByteFill = 0.99
	// fileDelay is the delay per file halfway between delayFill and the limit. It need not match the disk,
	// because the level settles where the delay does.
	fileDelay = 100 * time.Microsecond
	// bytesPerFile is the length of content that takes about as long to write as a file takes to create.
	bytesPerFile = 64 << 10
	// maxFlushWait is how long a batch waits for the flusher. It is well below the time after which
	// other nodes consider this one unresponsive.
	maxFlushWait  = 250 * time.Millisecond
	flushWaitStep = 5 * time.Millisecond
)

// backlogFill returns how far the flusher is behind, where 1 is the limit. Memory limits the dirty records and
// pending drops, and the size of the journal limits the bytes that checkpoints have not reached yet.
func (s *Store) backlogFill() float64 {
	end := s.journal.End()
	reached := max(s.checkpointOffset.Load(), s.offsetAfter(s.snapshotSegment.Load()))
	lag := s.offsetAfter(end.Segment-1) + end.Offset - reached
	fill := min(float64(lag)/(maxLagFactor*float64(s.checkpointThreshold())), maxByteFill)
	if s.throttleRecords == 0 {
		return fill
	}
	return max(fill, float64(s.flushBacklog())/float64(s.throttleRecords))
}

// offsetAfter returns the nominal length of all segments up to the given one, including removed ones.
func (s *Store) offsetAfter(segment uint64) int64 { return int64(segment) * s.segmentBytes }

// flushSlack returns the part of its usual pauses that the flusher can afford, from 0 to 1.
func (s *Store) flushSlack() float64 {
	isJournalLong := s.journal.Size() >= maxJournalFactor*s.checkpointThreshold()*3/4
	if isJournalLong || !s.volume.HasSpace() {
		return 0
	}
	fill := max(s.backlogFill(), s.decideSpace(flushPause).Pressure)
	return min(max((delayFill-fill)/(delayFill-hurryFill), 0), 1)
}

// waitForFlush delays a batch of records with the given total length while the backlog is near its limit.
// Writers do not wait on a full disk, where deletes must continue and flushing may be stuck.
func (s *Store) waitForFlush(records, bytes int) {
	fill := s.backlogFill()
	if fill <= delayFill {
		return
	}
	turn := time.Now().Add(maxFlushWait)
	if fill < 1 {
		files := float64(records) + float64(bytes)/bytesPerFile
		turn = s.writeTurns.take(time.Duration(files * float64(fileDelay) * (fill - delayFill) / (1 - fill)))
	}
	for time.Now().Before(turn) && s.backlogFill() > delayFill && s.volume.Writable() == nil {
		s.wakeFlusher()
		time.Sleep(min(flushWaitStep, time.Until(turn))) // in steps, because the backlog may shrink earlier
	}
}

// waitBeforeDrop is waitForFlush for a drop. Drops arrive one at a time, so a batch of them shares one turn.
// Otherwise each would wait behind whole batches of writes, which add tombstones much faster. For the same reason,
// each record that is written above the limit lets one drop pass.
func (s *Store) waitBeforeDrop() {
	d := &s.pendingDrops
	isFull := s.backlogFill() >= 1
	switch {
	case isFull && d.passes.Load() > 0:
		d.passes.Add(-1)
	case isFull || d.calls.Add(1)%maxBatch == 0:
		s.waitForFlush(maxBatch, 0)
	}
}

// waitBeforeWrite is waitForFlush for a batch of writes.
func (s *Store) waitBeforeWrite(records, bytes int) {
	s.waitForFlush(records, bytes)
	if d := &s.pendingDrops; d.passes.Load() < maxBatch && s.backlogFill() >= 1 {
		d.passes.Add(int64(records))
	}
}

// turnQueue spaces batches in time, so that the rate does not depend on the number of writers.
type turnQueue struct {
	mu   sync.Mutex
	next time.Time
}

// take reserves a turn of the given length and returns its start, which is at most maxFlushWait away.
func (q *turnQueue) take(length time.Duration) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	wait := max(q.next.Sub(now), 0)
	q.next = now.Add(min(wait+length, maxFlushWait))
	return now.Add(wait)
}
