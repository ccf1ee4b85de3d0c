package rdb

import (
	"math/bits"
	"strconv"
)

// packed is a string that contains a sequence of items: a listpack, a ziplist or an intset.
type packed struct {
	file *input // records errors
	rest string
	end  string // what remains after the last item
	next func() string
}

func (d *input) readListpack() *packed {
	p := &packed{file: d, rest: d.readString(), end: "\xff"}
	p.next = p.nextInListpack
	p.take(6) // the size and the count
	return p
}

func (d *input) readZiplist() *packed {
	p := &packed{file: d, rest: d.readString(), end: "\xff"}
	p.next = p.nextInZiplist
	p.take(10) // the size, the offset of the last item and the count
	return p
}

func (d *input) readIntset() *packed {
	p := &packed{file: d, rest: d.readString()}
	size := p.takeFixed(4)
	if size != 2 && size != 4 && size != 8 || p.takeFixed(4)*size != uint64(len(p.rest)) {
		d.failCorrupt("invalid intset")
	}
	p.next = func() string { return p.takeSigned(int(size)) }
	return p
}

func (p *packed) hasMore() bool { return p.file.err == nil && p.rest != p.end }

func (p *packed) take(length uint64) string {
	if length > uint64(len(p.rest)) {
		p.file.failCorrupt("incomplete item in a collection")
		return ""
	}
	text := p.rest[:length]
	p.rest = p.rest[length:]
	return text
}

// takeFixed removes a little-endian number.
func (p *packed) takeFixed(size int) (n uint64) {
	for i, b := range []byte(p.take(uint64(size))) {
		n |= uint64(b) << (8 * i)
	}
	return n
}

func (p *packed) takeSigned(size int) string { return formatSigned(p.takeFixed(size), 8*size) }

// nextInteger returns the next item, which must be an integer. A negative one wraps around.
func (p *packed) nextInteger() uint64 {
	n, err := strconv.ParseInt(p.next(), 10, 64)
	if err != nil {
		p.file.failCorrupt("invalid integer")
	}
	return uint64(n)
}

func (p *packed) nextInListpack() (item string) {
	before := len(p.rest)
	switch first := p.takeFixed(1); {
	case first < 0x80:
		item = strconv.FormatUint(first, 10)
	case first < 0xc0:
		item = p.take(first & 0x3f)
	case first < 0xe0:
		item = formatSigned(first<<8|p.takeFixed(1), 13)
	case first < 0xf0:
		item = p.take(first&0x0f<<8 | p.takeFixed(1))
	case first == 0xf0:
		item = p.take(p.takeFixed(4))
	case first <= 0xf4:
		item = p.takeSigned([]int{2, 3, 4, 8}[first-0xf1])
	default:
		p.file.failCorrupt("invalid listpack")
	}
	// The item's size follows, with 7 bits per byte. Some servers add a leading zero to sizes such
	// as 16,383.
	size := uint(before - len(p.rest))
	if p.rest != "" && p.rest[0] == 0 {
		p.take(1)
	}
	p.take(uint64(bits.Len(size)+6) / 7)
	return item
}

func (p *packed) nextInZiplist() string {
	if p.takeFixed(1) == 0xfe { // the size of the previous item
		p.take(4)
	}
	switch first := p.takeFixed(1); {
	case first < 0x40:
		return p.take(first)
	case first < 0x80:
		return p.take(first&0x3f<<8 | p.takeFixed(1))
	case first == 0x80:
		return p.take(uint64(bits.ReverseBytes32(uint32(p.takeFixed(4)))))
	case first >= 0xc0 && first&0x0f == 0:
		return p.takeSigned([]int{2, 4, 8, 3}[first>>4-0xc])
	case first == 0xfe:
		return p.takeSigned(1)
	case first > 0xf0 && first < 0xfe:
		return strconv.FormatUint(first-0xf1, 10)
	}
	p.file.failCorrupt("invalid ziplist")
	return ""
}
