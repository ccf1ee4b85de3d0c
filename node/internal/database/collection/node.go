package collection

import "slices"

// node is a node of a [tree]. Every node but the root is a page.
type node struct {
	level int // 0 for a leaf
	count int // of the members in the subtree
	size  int // of the encoded members, or approximately of the children

	// A leaf keeps its members encoded, so it needs little more memory than its record. offsets
	// holds their positions in data, in order. Replies share data, so it is only ever appended to.
	data    []byte
	offsets []uint32
	// fingerprints holds a hash of each name, in the order of offsets. It is nil until findName needs it.
	fingerprints []byte

	children []child
	// hot is the child whose count has changed last. That count may be outdated in the stored page,
	// and follows from the count in the parent. Repeated changes at one place, such as pushes,
	// therefore write no inner pages.
	hot int
}

// child refers to a subtree, which is never empty.
type child struct {
	page  uint64
	count int
	low   separator // unused in a list and in the first child
}

// separator is a sort key that is above all members on its left, and not above those on its right.
type separator struct {
	score float64
	name  []byte
	// isOmitted is set if the name would be too long. The first member on the right then serves as
	// the separator.
	isOmitted bool
}

// Size implements [Page].
func (n *node) Size() int64 { return int64(n.size) }

func (n *node) isLeaf() bool { return n.level == 0 }

// reconcile derives the count of the hot child from the count of the subtree. It reports whether
// that count is possible.
func (n *node) reconcile(count int) bool {
	if n.isLeaf() {
		return n.count == count
	}
	n.children[n.hot].count += count - n.count
	n.count = count
	return n.children[n.hot].count > 0
}

// setCount sets the count of child i, and reports whether n must be stored because of that.
func (n *node) setCount(i, count int) (isDirty bool) {
	if n.children[i].count == count {
		return false
	}
	n.count += count - n.children[i].count
	n.children[i].count = count
	isDirty = n.hot != i
	n.hot = i
	return isDirty
}

// setChildren replaces the children. The caller must store n.
func (n *node) setChildren(children []child) {
	const withoutSeparator = 7
	n.children = children
	n.hot = max(0, min(n.hot, len(children)-1))
	n.count = 0
	n.size = 0
	for i := range children {
		n.count += children[i].count
		n.size += withoutSeparator + scoreSize(children[i].low.score) + len(children[i].low.name)
	}
}

// locate returns the child that holds a position, and the position within that child. The position
// after the last member belongs to the last child.
func (n *node) locate(at int) (i, within int) {
	last := len(n.children) - 1
	if start := n.count - n.children[last].count; at >= start {
		return last, at - start
	}
	for at >= n.children[i].count {
		at -= n.children[i].count
		i++
	}
	return i, at
}

// member returns member i of a leaf.
func (n *node) member(i int) Member {
	r := reader{data: n.data[n.offsets[i]:]}
	return r.member()
}

// encoded returns the bytes of member i of a leaf.
func (n *node) encoded(i int) []byte {
	start := int(n.offsets[i])
	return n.data[start:memberEnd(n.data, start)]
}

// memberEnd returns the end of the member that starts at a position. The data of a leaf needs no validation.
func memberEnd(data []byte, at int) int {
	at = stringEnd(data, stringEnd(data, at))
	for data[at] >= 0x80 { // the score
		at++
	}
	return at + 1
}

func stringEnd(data []byte, at int) int {
	length := 0
	for shift := 0; ; shift += 7 {
		c := data[at]
		at++
		length |= int(c&0x7f) << shift
		if c < 0x80 {
			return at + length
		}
	}
}

// appendMembers appends the encoded members of a leaf. Most are adjacent in its data, and are copied together.
func (n *node) appendMembers(out []byte) []byte {
	start := 0
	end := 0
	for _, offset := range n.offsets {
		if int(offset) != end {
			out = append(out, n.data[start:end]...)
			start = int(offset)
		}
		end = memberEnd(n.data, int(offset))
	}
	return append(out, n.data[start:end]...)
}

// insert copies a member into a leaf.
func (n *node) insert(at int, m Member) {
	start := len(n.data)
	n.data = appendMember(n.data, m)
	n.offsets = slices.Insert(n.offsets, at, uint32(start))
	if n.fingerprints != nil {
		n.fingerprints = slices.Insert(n.fingerprints, at, fingerprintOf(m.Name))
	}
	n.size += len(n.data) - start
	n.count++
}

// remove removes a range of members from a leaf, and compacts it if half of its data is unused.
func (n *node) remove(from, to int) {
	for i := from; i < to; i++ {
		n.size -= len(n.encoded(i))
	}
	n.offsets = slices.Delete(n.offsets, from, to)
	if n.fingerprints != nil {
		n.fingerprints = slices.Delete(n.fingerprints, from, to)
	}
	n.count = len(n.offsets)
	if len(n.data) > 2*n.size {
		*n = *n.slice(0, n.count)
	}
}

// slice returns a new leaf with a range of the members of n.
func (n *node) slice(from, to int) *node {
	size := 0
	for i := from; i < to; i++ {
		size += len(n.encoded(i))
	}
	part := &node{count: to - from, size: size, data: make([]byte, 0, size), offsets: make([]uint32, to-from)}
	for i := range part.offsets {
		part.offsets[i] = uint32(len(part.data))
		part.data = append(part.data, n.encoded(from+i)...)
	}
	return part
}

// middle returns the position that divides the bytes of a leaf most evenly. The leaf must have at
// least two members, and both parts get at least one.
func (n *node) middle() int {
	at := 1
	for size := len(n.encoded(0)); at < n.count-1; at++ {
		next := len(n.encoded(at))
		if 2*size+next >= n.size {
			break
		}
		size += next
	}
	return at
}

// absorb appends the contents of the right sibling of n. low is the separator between them.
func (n *node) absorb(right *node, low separator) {
	if n.isLeaf() {
		for i := range right.count {
			n.insert(n.count, right.member(i))
		}
		return
	}
	children := slices.Concat(n.children, right.children)
	children[len(n.children)].low = low
	n.setChildren(children)
}
