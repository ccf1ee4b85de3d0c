package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// replayer replays segments in order. It keeps the results for the last two, because the last
// segment may be prepared but still empty.
type replayer struct {
	journal    *Journal
	replay     Replay
	onProgress func() error
	expected   uint64 // number of the segment that should come next
	last       scanResult
	beforeLast scanResult
	content    []byte // of the segment that is being read
	holes      []hole // in content
}

// scanResult is the result of replaying one segment.
type scanResult struct {
	segment   *segment // nil if it is missing, has no valid header, or was not replayed
	end       int64    // where its frames end; headerSize if it has none
	lastFrame frame    // if it has frames; body is the whole frame with its head
	// maybeDamaged is set if the segment has read errors after end. They lose data only if frames
	// followed there, which the first frame of the next segment shows.
	maybeDamaged error
}

// replaySegments opens all segments, replays those from the given number on, and makes the journal
// ready for appending.
func (j *Journal) replaySegments(
	numbers []uint64, from uint64, replay Replay, onProgress func(done, total int) error,
) error {
	old, _ := slices.BinarySearch(numbers, from)
	for _, number := range numbers[:old] {
		if err := j.openObsolete(number); err != nil {
			return err
		}
	}
	r := replayer{journal: j, replay: replay, expected: from}
	total := len(numbers) - old
	for i, number := range numbers[old:] {
		r.onProgress = func() error { return onProgress(i, total) }
		if err := r.onProgress(); err != nil {
			return err
		}
		if err := r.replaySegment(number); err != nil {
			return err
		}
	}
	if err := onProgress(total, total); err != nil {
		return err
	}
	if r.last.maybeDamaged != nil {
		if err := replay(Position{}, nil, r.last.maybeDamaged); err != nil {
			return err
		}
	}
	if len(numbers) > 0 {
		j.oldest = min(from, numbers[0])
	}
	return j.resume(&r)
}

// openSegment opens the file of a segment.
func (j *Journal) openSegment(number uint64) (s *segment, err error) {
	f, err := j.dir.Open(segmentName(number))
	if err != nil {
		return nil, err
	}
	s = &segment{file: f}
	j.segments[number] = s
	info, err := f.Stat()
	if err == nil {
		s.length = info.Size()
	}
	return s, err
}

// openObsolete opens a segment that is not replayed, so that Remove can remove it.
func (j *Journal) openObsolete(number uint64) error {
	s, err := j.openSegment(number)
	if err != nil {
		return err
	}
	b := make([]byte, headerSize)
	n, err := s.file.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		s.unreadable.Store(true)
		return nil
	}
	s.parseHeader(b[:n], number)
	return nil
}

// parseHeader sets the header of s from the first bytes of its file. It reports whether they are a
// valid header with the given number.
func (s *segment) parseHeader(b []byte, number uint64) (ok bool) {
	s.header, ok = parseHeader(b)
	return ok && s.number == number
}

func (r *replayer) reportDamage(number uint64, offset int64, what string) error {
	return r.replay(Position{}, nil, &DamageError{Segment: number, Offset: offset, What: what})
}

// replaySegment replays one segment.
func (r *replayer) replaySegment(number uint64) error {
	if number != r.expected {
		if err := r.reportDamage(r.expected, 0, "missing"); err != nil {
			return err
		}
		r.last.segment = nil
	}
	r.expected = number + 1
	r.beforeLast = r.last
	r.last = scanResult{end: headerSize}
	s, err := r.journal.openSegment(number)
	if err == nil {
		err = r.loadSegment(s)
	}
	if err != nil {
		return fmt.Errorf("read segment %d: %w", number, err)
	}
	if !s.parseHeader(r.content, number) {
		return r.reportDamage(number, 0, "header")
	}
	if err := r.replayFrames(s); err != nil {
		return err
	}
	if r.last.end == headerSize { // nothing here says where the previous segment ended
		r.last.maybeDamaged = r.beforeLast.maybeDamaged
	}
	if r.mayMissFrame(s) {
		r.last.maybeDamaged = &DamageError{Segment: number, Offset: r.last.end, What: "cannot be read"}
	}
	if s.length < int64(s.size) {
		return r.reportDamage(number, s.length, "truncated")
	}
	return nil
}

// replayFrames replays the frames of s and reports damage between them.
func (r *replayer) replayFrames(s *segment) error {
	last := &r.last
	previous := &r.beforeLast
	last.segment = s
	seed := s.checksumSeed()
	for {
		f, found := nextFrame(r.content, seed, last.end)
		if !found {
			break
		}
		if last.end == headerSize && previous.segment != nil && f.previousEnd > previous.end {
			what := fmt.Sprintf("should end at byte %d", f.previousEnd)
			if err := r.reportDamage(s.number-1, previous.end, what); err != nil {
				return err
			}
		}
		if f.offset > last.end {
			what := fmt.Sprintf("no complete frame before byte %d", f.offset)
			if err := r.reportDamage(s.number, last.end, what); err != nil {
				return err
			}
		}
		if err := r.replayEntries(s, f); err != nil {
			return err
		}
		last.lastFrame = f
		last.end = f.end
	}
	if last.end > headerSize {
		last.lastFrame.body = bytes.Clone(r.content[last.lastFrame.offset:min(last.end, s.length)])
	}
	return nil
}

func (r *replayer) replayEntries(s *segment, f frame) error {
	offset := f.offset + frameHeadSize
	for rest := f.body; len(rest) > 0; {
		payload, next, err := parseEntry(rest)
		if err != nil { // although the checksum of the frame is correct
			return r.reportDamage(s.number, offset, "entry")
		}
		if err := r.replay(Position{Segment: s.number, Offset: offset}, payload, nil); err != nil {
			return err
		}
		rest = next
		offset += int64(entryHeadSize + len(payload))
	}
	return nil
}

// resume makes the last frame durable and lets the journal continue after it.
func (j *Journal) resume(r *replayer) error {
	written := &r.last // the last segment with frames
	if r.last.end <= headerSize {
		written = &r.beforeLast
	}
	if written.segment == nil || !written.segment.unreadable.Load() {
		if err := written.rewriteLastFrame(); err != nil {
			return err
		}
		return j.setEnd(r, written)
	}
	if err := j.setEnd(r, written); err != nil {
		return err
	}
	return j.copyLastFrame(written)
}

// setEnd chooses the position of the next frame, which is never in a segment with read errors.
// written is the last segment with frames: r.last or r.beforeLast.
func (j *Journal) setEnd(r *replayer, written *scanResult) error {
	last := &r.last
	if last.segment == nil { // there is no segment, or the last one has no valid header
		j.oldest = min(j.oldest, r.expected)
		j.current = &segment{number: r.expected - 1}
		return j.startNext()
	}
	j.current = last.segment
	j.end = last.end
	if last.segment.unreadable.Load() {
		return j.startNext()
	}
	if last.end > headerSize {
		j.previousEnd = last.lastFrame.previousEnd
		return nil
	}
	if written.segment == nil {
		return nil
	}
	if written.end > headerSize && !written.segment.unreadable.Load() && last.segment.length == j.segmentBytes {
		// The last segment was only prepared: the one before it still takes frames.
		j.next = last.segment
		delete(j.segments, j.next.number)
		j.current = written.segment
		j.end = written.end
		j.previousEnd = written.lastFrame.previousEnd
		return nil
	}
	j.previousEnd = written.end
	return nil
}

// rewriteLastFrame writes the last frame of a segment again, in place, and syncs it. The process
// that wrote the frame may have died before its sync, or the sync may have failed. Then the frame
// can be read from the page cache but is not on the disk.
func (s *scanResult) rewriteLastFrame() error {
	if s.segment == nil || s.end == headerSize {
		return nil
	}
	if _, err := s.segment.file.WriteAt(s.lastFrame.body, s.lastFrame.offset); err != nil {
		return err
	}
	return s.segment.file.Sync()
}

// copyLastFrame appends the entries of the last frame of s again, because its segment is not
// written to any more; see rewriteLastFrame.
func (j *Journal) copyLastFrame(s *scanResult) error {
	if s.end == headerSize {
		return nil
	}
	frame := s.lastFrame.body
	body := frame[frameHeadSize:][:binary.BigEndian.Uint32(frame)]
	return j.writeBatch(&batch{buffer: append(make([]byte, frameHeadSize), body...)}, false)
}
