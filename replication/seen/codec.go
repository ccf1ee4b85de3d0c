package seen

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// ErrInvalid is returned by Decode and ParseCounters if the input is not a valid encoding of a set.
var ErrInvalid = errors.New("not a seen set")

// AppendBinary appends the binary encoding of s to b. The encoding starts with the number of
// origins. Each origin follows in ascending order, as the origin (8 bytes), its base, its number of
// spans, and each span's distance from the previous end and its length. All numbers except the
// origin are unsigned varints. Equal sets have equal encodings. The error is always nil and exists
// to satisfy encoding.BinaryAppender.
func (s *Set) AppendBinary(b []byte) ([]byte, error) {
	origins := s.Origins()
	b = binary.AppendUvarint(b, uint64(len(origins)))
	for _, origin := range origins {
		r := s.counters[origin]
		b = binary.BigEndian.AppendUint64(b, origin)
		b = binary.AppendUvarint(b, r.base)
		b = binary.AppendUvarint(b, uint64(r.beyond.countRanges()))
		end := r.base
		for first, last := range r.beyond.yieldRanges {
			b = binary.AppendUvarint(b, first-end)
			b = binary.AppendUvarint(b, last-first)
			end = last
		}
	}
	return b, nil
}

// Decode decodes a set from the start of b and returns the remaining bytes. It accepts only
// encodings that AppendBinary produces, and its allocations are proportional to len(b) even for
// malicious input.
func Decode(b []byte) (s *Set, rest []byte, err error) {
	d := decoder{rest: b}
	s = new(Set)
	var previous uint64
	origins := d.uvarint()
	for i := uint64(0); i < origins && d.err == nil; i++ {
		origin := d.uint64()
		r := d.decodeCounters()
		if i > 0 && origin <= previous {
			d.fail("origins out of order")
		}
		s.setCounters(origin, r)
		previous = origin
	}
	if d.err != nil {
		return nil, nil, d.err
	}
	return s, d.rest, nil
}

// decoder consumes rest and keeps the first error.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) decodeCounters() counterSet {
	base := d.uvarint()
	end := base
	var beyond builder
	ranges := d.uvarint()
	for i := uint64(0); i < ranges && d.err == nil; i++ {
		gap := d.uvarint()
		length := d.uvarint()
		if gap < 2 || gap > math.MaxUint64-end || length > math.MaxUint64-end-gap {
			d.fail("spans touch or overflow")
		}
		if d.err != nil {
			return counterSet{}
		}
		beyond.addRange(end+gap, end+gap+length)
		end += gap + length
	}
	if end == 0 {
		d.fail("empty origin")
	}
	return counterSet{base, beyond.build()}
}

func (d *decoder) uint64() uint64 {
	if len(d.rest) < 8 {
		d.fail("truncated")
		return 0
	}
	x := binary.BigEndian.Uint64(d.rest)
	d.rest = d.rest[8:]
	return x
}

func (d *decoder) uvarint() uint64 {
	x, n := binary.Uvarint(d.rest)
	if n <= 0 || n > 1 && d.rest[n-1] == 0 { // truncated, too long, or padded and so not canonical
		d.fail("invalid number")
		return 0
	}
	d.rest = d.rest[n:]
	return x
}

// fail records the first error and discards the remaining input.
func (d *decoder) fail(why string) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: %s", ErrInvalid, why)
	}
	d.rest = nil
}

// ParseCounters parses the output of [Set.Counters] and adds the counters to origin in s. It
// accepts only positive numbers and ranges in ascending order. On error, s is unchanged.
func (s *Set) ParseCounters(origin uint64, text string) error {
	var counters builder
	var previous uint64
	for part := range strings.SplitSeq(text, ",") {
		low, high, isRange := strings.Cut(part, "-")
		first, err := strconv.ParseUint(low, 10, 64)
		last := first
		if err == nil && isRange {
			last, err = strconv.ParseUint(high, 10, 64)
		}
		if err != nil || first <= previous || last < first {
			return fmt.Errorf("%w: counters %.80q", ErrInvalid, text)
		}
		counters.addRange(first, last)
		previous = last
	}
	s.setCounters(origin, s.counters[origin].uniteWith(fromEdges(counters.build())))
	return nil
}
