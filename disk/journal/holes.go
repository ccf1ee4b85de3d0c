package journal

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"time"
)

const (
	// pageSize is the unit in which unreadable parts are recorded, because the kernel reads and
	// caches files in pages of that size.
	pageSize = 4 << 10
	// retryPause is the pause between two attempts to read the same pages.
	retryPause = 500 * time.Millisecond
)

// hole is a part of a segment for which the disk returns an error.
type hole struct{ from, to int64 }

func (h hole) overlaps(from, to int64) bool { return h.from < to && from < h.to }

// loadSegment reads s into r.content. If the disk returns errors for parts of s, loadSegment reads
// these again until j.retryLeft is used up. Parts that are still missing then are blank in
// r.content and listed in r.holes. If the disk returns nothing of s at all, loadSegment returns the
// error.
func (r *replayer) loadSegment(s *segment) error {
	r.holes = nil
	if int64(cap(r.content)) < s.length {
		r.content = make([]byte, s.length)
	}
	r.content = r.content[:s.length]
	n, err := s.file.ReadAt(r.content, 0)
	if err == nil || errors.Is(err, io.EOF) && int64(n) == s.length {
		return nil
	}
	if errors.Is(err, io.EOF) || r.journal.isTemporary(err) {
		return err
	}
	for from := int64(0); from < s.length; from += pageSize {
		r.holes = append(r.holes, hole{from, min(from+pageSize, s.length)})
	}
	all := len(r.holes)
	for r.readHoles(s); len(r.holes) > 0 && r.journal.retryLeft > 0; r.readHoles(s) {
		time.Sleep(retryPause)
		r.journal.retryLeft -= retryPause
		if err := r.onProgress(); err != nil {
			return err
		}
	}
	if len(r.holes) == all {
		return err
	}
	s.unreadable.Store(len(r.holes) > 0)
	return nil
}

// readHoles tries to read the parts in r.holes and removes those that it could read.
func (r *replayer) readHoles(s *segment) {
	left := r.holes[:0]
	for _, h := range r.holes {
		part := r.content[h.from:h.to]
		if n, err := s.file.ReadAt(part, h.from); err != nil && !(errors.Is(err, io.EOF) && n == len(part)) {
			clear(part)
			left = append(left, h)
		}
	}
	r.holes = left
}

// mayMissFrame reports whether an unreadable part of s may hide a synced frame after the last one
// found. Frames are contiguous, so such a frame would start where the last one ended, and a hole
// would overlap its head or the length that its head states.
func (r *replayer) mayMissFrame(s *segment) bool {
	start := r.last.end
	end := start + frameHeadSize
	if end > s.length {
		return false
	}
	head := r.content[start:end]
	if checksum(s.checksumSeed(), start, head[:16]) == binary.BigEndian.Uint32(head[16:]) {
		end = min(end+int64(binary.BigEndian.Uint32(head)), s.length)
	}
	return slices.ContainsFunc(r.holes, func(h hole) bool { return h.overlaps(start, end) })
}
