package collection

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
)

// This file holds the format of root records and pages. Numbers are unsigned varints, and a string
// is its length followed by its bytes. A score is the number formed by its IEEE 754 bytes in
// reverse order, which is short for zero and for small integers.
//
//	root   = tree name, "\n", format, next page number, count, free page numbers,
//	         tree, [tree by name, of a sorted set], [tree of groups, in format 2],
//	         [last ID, highest deleted ID, entries added], [last group or consumer number, in format 2],
//	         [revision, unless it is 0]
//	tree   = total size of the members, node
//	page   = format, node
//	node   = 0, count, members | level, count, hot child, children
//	member = name, value, score
//	child  = page number, member count, 1 if the separator is omitted, its score, its name

const (
	pageFormat = 1
	// groupsFormat is that of the root of a stream while it has consumer groups.
	groupsFormat = 2

	maxLevel = 64
	maxCount = math.MaxInt >> 1
)

var errInvalidPage = errors.New("a record of a paged collection is corrupt or from a newer release")

func appendNumbers(out []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		out = binary.AppendUvarint(out, n)
	}
	return out
}

func appendBytes(out, text []byte) []byte {
	return append(binary.AppendUvarint(out, uint64(len(text))), text...)
}

func scoreBits(score float64) uint64 { return bits.ReverseBytes64(math.Float64bits(score)) }

func scoreSize(score float64) int { return (bits.Len64(scoreBits(score)|1) + 6) / 7 }

// maxMemberSize returns an upper bound for the encoded size of a member that fits in a page.
func maxMemberSize(m Member) int {
	const lengths = 4
	return lengths + len(m.Name) + len(m.Value) + scoreSize(m.Score)
}

func appendMember(out []byte, m Member) []byte {
	return binary.AppendUvarint(appendBytes(appendBytes(out, m.Name), m.Value), scoreBits(m.Score))
}

// Encode implements [Page].
func (n *node) Encode() []byte {
	const header = 8
	return appendNode(append(make([]byte, 0, header+n.size), pageFormat), n)
}

func appendNode(out []byte, n *node) []byte {
	if n.isLeaf() {
		return n.appendMembers(appendNumbers(out, 0, uint64(n.count)))
	}
	out = appendNumbers(out, uint64(n.level), uint64(len(n.children)), uint64(n.hot))
	for _, c := range n.children {
		omitted := uint64(0)
		if c.low.isOmitted {
			omitted = 1
		}
		out = appendNumbers(out, c.page, uint64(c.count), omitted, scoreBits(c.low.score))
		out = appendBytes(out, c.low.name)
	}
	return out
}

func decodePage(data []byte) (Page, error) {
	r := reader{data: data}
	r.require(r.number() == pageFormat)
	n := r.node()
	return n, r.finish()
}

// Encode returns the value of the root record.
func (p *Paged) Encode() []byte {
	out := append(make([]byte, 0, p.Size()), p.pager.name...)
	format := uint64(pageFormat)
	if p.groups != nil {
		format = groupsFormat
	}
	out = appendNumbers(append(out, '\n'), format, p.pager.next, uint64(len(p.pager.free)))
	out = appendNumbers(out, p.pager.free...)
	for _, t := range p.trees() {
		out = appendNode(appendNumbers(out, uint64(t.bytes)), t.root)
	}
	if s := p.Stream; p.kind == Stream {
		out = appendNumbers(out, s.LastID.Time, s.LastID.Sequence, s.MaxDeleted.Time, s.MaxDeleted.Sequence, s.Added)
	}
	if p.groups != nil {
		out = appendNumbers(out, p.lastNumber)
	}
	if p.pager.revision > 0 {
		out = appendNumbers(out, p.pager.revision)
	}
	return out
}

// Open decodes the root record of a collection of type t. It loads no pages.
func Open(t Type, root []byte, pages Pages) (*Paged, error) {
	p := NewPaged(t, pages)
	name, rest, _ := bytes.Cut(root, []byte("\n"))
	p.pager.name = string(name)
	r := reader{data: rest}
	if format := r.number(); format == groupsFormat && t == Stream {
		p.groups = p.newGroupTree()
	} else {
		r.require(format == pageFormat)
	}
	p.pager.next = r.number()
	for range r.upTo(len(r.data)) {
		p.pager.free = append(p.pager.free, r.number())
	}
	for _, t := range p.trees() {
		t.bytes = int64(r.number())
		t.root = r.node()
	}
	if t == Stream {
		p.Stream.LastID = ID{r.number(), r.number()}
		p.Stream.MaxDeleted = ID{r.number(), r.number()}
		p.Stream.Added = r.number()
	}
	if p.groups != nil {
		p.lastNumber = r.number()
		r.require(p.groups.root.count > 0)
	}
	if len(r.data) > 0 {
		p.pager.revision = r.number()
	}
	if err := r.finish(); err != nil {
		return nil, err
	}
	return p, nil
}

// reader consumes data. After an error it returns zero values.
type reader struct {
	data   []byte
	failed bool
}

func (r *reader) require(condition bool) bool {
	if !condition {
		*r = reader{failed: true}
	}
	return condition
}

func (r *reader) finish() error {
	if r.failed || len(r.data) > 0 {
		return errInvalidPage
	}
	return nil
}

func (r *reader) number() uint64 {
	n, width := binary.Uvarint(r.data)
	if r.require(width > 0) {
		r.data = r.data[width:]
	}
	return n
}

// upTo reads a number that must not exceed limit.
func (r *reader) upTo(limit int) int {
	if n := r.number(); r.require(limit >= 0 && n <= uint64(limit)) {
		return int(n)
	}
	return 0
}

func (r *reader) bytes() (text []byte) {
	if data := r.data; len(data) > 0 && int(data[0]) < min(len(data), 0x80) { // the length has one byte
		end := 1 + int(data[0])
		r.data = data[end:]
		return data[1:end:end]
	}
	if n := r.number(); r.require(n <= uint64(len(r.data))) {
		text = r.data[:n:n]
		r.data = r.data[n:]
	}
	return text
}

func (r *reader) score() float64 { return math.Float64frombits(bits.ReverseBytes64(r.number())) }

func (r *reader) member() Member { return Member{Name: r.bytes(), Value: r.bytes(), Score: r.score()} }

func (r *reader) node() *node {
	const shortestItem = 3
	n := &node{level: r.upTo(maxLevel)}
	items := r.upTo(len(r.data) / shortestItem)
	if n.isLeaf() {
		data := r.data
		n.offsets = make([]uint32, items)
		for i := range n.offsets {
			n.offsets[i] = uint32(len(data) - len(r.data))
			r.member()
		}
		n.count = items
		n.size = len(data) - len(r.data)
		n.data = data[:n.size:n.size]
		return n
	}
	n.hot = r.upTo(items - 1)
	children := make([]child, items)
	total := 0
	for i := range children {
		c := child{page: r.number(), count: r.upTo(maxCount - total)}
		c.low = separator{isOmitted: r.upTo(1) == 1, score: r.score(), name: r.bytes()}
		r.require(c.count > 0)
		total += c.count
		children[i] = c
	}
	n.setChildren(children)
	return n
}
