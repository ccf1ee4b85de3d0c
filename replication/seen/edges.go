package seen

import (
	"math"
	"math/bits"
	"slices"
	"sort"
)

// edgeTree is a set of counters, stored as the edges of its ranges. An edge is a counter whose
// membership differs from that of the preceding counter. For example, the set 3-5 has the edges 3
// and 6. nil is the empty set. Nodes are immutable, so sets share their common subtrees, and equal
// sets have equal trees.
//
// It is a big-endian Patricia tree with bitmaps as leaves, like Data.IntSet in Haskell's containers
// package. Each node covers an aligned block of counters whose length is a power of two. Changing a
// range copies the nodes on one path, which are at most 64 and about 14 for a million counters.
// Merging two sets skips the subtrees that they share.
type edgeTree struct {
	// at is a multiple of 64. A leaf holds the edges from at to at+63. For an inner node, at is the
	// middle of its block: lower counters are in left, and the others in right. The lowest set bit
	// of at is then half the length of the block.
	at uint64
	// In a leaf, set has one bit per edge. In an inner node, its lowest bit is 1 if the number of
	// edges is odd, and the other bits are the XOR of hashEdges over the node's leaves.
	set uint64
	// Invariant: both are nil, or neither.
	left, right *edgeTree
}

const leafMask = 63

// isOdd reports whether the number of edges is odd. In that case, exactly one of the two counters
// directly before and after the block is in the set.
func (n *edgeTree) isOdd() bool {
	switch {
	case n == nil:
		return false
	case n.left != nil:
		return n.set&1 == 1
	}
	return bits.OnesCount64(n.set)%2 == 1
}

// hashEdges returns a hash of the edges. Callers must ignore its lowest bit.
func (n *edgeTree) hashEdges() uint64 {
	if n.left != nil {
		return n.set
	}
	return mixBits(n.at ^ mixBits(n.set))
}

// findFork returns the middle of the smallest block that contains both a and b, or 0 if they are
// leaves of the same block.
func findFork(a, b *edgeTree) uint64 {
	half := uint64(0)
	if a.at != b.at {
		half = 1 << (bits.Len64(a.at^b.at) - 1)
	}
	for _, n := range [...]*edgeTree{a, b} {
		if n.left != nil {
			half = max(half, n.at&-n.at)
		}
	}
	if half == 0 {
		return 0
	}
	return a.at&^(2*half-1) | half
}

// splitAt splits n into the edges below at and the remaining edges. at must be the middle of a
// block that contains n.
func (n *edgeTree) splitAt(at uint64) (left, right *edgeTree) {
	switch {
	case n == nil:
		return nil, nil
	case n.left != nil && n.at == at:
		return n.left, n.right
	case n.at < at:
		return n, nil
	}
	return nil, n
}

// joinTrees is the inverse of splitAt. If one of the nodes in same equals the result, it returns
// that node instead of allocating.
func joinTrees(at uint64, left, right *edgeTree, same ...*edgeTree) *edgeTree {
	if left == nil {
		return right
	}
	if right == nil {
		return left
	}
	for _, n := range same {
		if n.left == left && n.right == right {
			return n
		}
	}
	n := &edgeTree{at: at, set: (left.hashEdges() ^ right.hashEdges()) &^ 1, left: left, right: right}
	if left.isOdd() != right.isOdd() {
		n.set |= 1
	}
	return n
}

// flipEdges returns the symmetric difference of n and the edges of a leaf.
func (n *edgeTree) flipEdges(leaf, set uint64) *edgeTree {
	if n == nil {
		return &edgeTree{at: leaf, set: set}
	}
	at := findFork(n, &edgeTree{at: leaf})
	if at == 0 {
		if n.set == set {
			return nil
		}
		return &edgeTree{at: leaf, set: n.set ^ set}
	}
	left, right := n.splitAt(at)
	if leaf < at {
		left = left.flipEdges(leaf, set)
	} else {
		right = right.flipEdges(leaf, set)
	}
	return joinTrees(at, left, right)
}

// toggleRange returns n with the membership of the counters from first to last inverted.
func (n *edgeTree) toggleRange(first, last uint64) *edgeTree {
	leaf := first &^ leafMask
	set := uint64(1) << (first & leafMask)
	switch end := last + 1; {
	case end == 0: // last is the maximum counter, so the range has no closing edge
	case end&^leafMask == leaf:
		set |= 1 << (end & leafMask)
	default:
		n = n.flipEdges(end&^leafMask, 1<<(end&leafMask))
	}
	return n.flipEdges(leaf, set)
}

// hasCounter reports whether counter is in n, which is the case if the number of edges up to it is
// odd.
func (n *edgeTree) hasCounter(counter uint64) bool {
	has := false
	for n != nil && n.left != nil {
		if counter < n.at {
			n = n.left
		} else {
			has = has != n.left.isOdd()
			n = n.right
		}
	}
	if n == nil || counter < n.at {
		return has
	}
	upTo := uint64(math.MaxUint64)
	if counter-n.at < leafMask {
		upTo = 1<<(counter-n.at+1) - 1
	}
	return has != (bits.OnesCount64(n.set&upTo)%2 == 1)
}

// uniteTrees returns the union of a and b within one block. inA and inB report whether the counter
// before the block is in a and in b.
func uniteTrees(a, b *edgeTree, inA, inB bool) *edgeTree {
	switch {
	case a == nil && inA || b == nil && inB:
		return nil // the whole block is in one of them
	case a == nil || a == b && inA == inB:
		return b
	case b == nil:
		return a
	}
	at := findFork(a, b)
	if at == 0 {
		counters := edgesToCounters(a.set, inA) | edgesToCounters(b.set, inB)
		n := &edgeTree{at: a.at, set: countersToEdges(counters, inA || inB)}
		switch n.set {
		case 0:
			return nil
		case b.set:
			return b
		case a.set:
			return a
		}
		return n
	}
	leftA, rightA := a.splitAt(at)
	leftB, rightB := b.splitAt(at)
	left := uniteTrees(leftA, leftB, inA, inB)
	right := uniteTrees(rightA, rightB, inA != leftA.isOdd(), inB != leftB.isOdd())
	return joinTrees(at, left, right, b, a)
}

// edgesToCounters converts a leaf's bitmap of edges to a bitmap of counters. before reports whether
// the counter before the leaf is in the set.
func edgesToCounters(set uint64, before bool) uint64 {
	for shift := 1; shift < 64; shift *= 2 {
		set ^= set << shift
	}
	if before {
		return ^set
	}
	return set
}

// countersToEdges is the inverse of edgesToCounters.
func countersToEdges(set uint64, before bool) uint64 {
	if before {
		return set ^ (set<<1 | 1)
	}
	return set ^ set<<1
}

// yieldEdges yields the edges in ascending order, and returns false if yield did.
func (n *edgeTree) yieldEdges(yield func(uint64) bool) bool {
	if n == nil {
		return true
	}
	if n.left != nil {
		return n.left.yieldEdges(yield) && n.right.yieldEdges(yield)
	}
	for set := n.set; set != 0; set &= set - 1 {
		if !yield(n.at + uint64(bits.TrailingZeros64(set))) {
			return false
		}
	}
	return true
}

// yieldRanges yields the maximal ranges of counters in ascending order.
func (n *edgeTree) yieldRanges(yield func(first, last uint64) bool) {
	first := uint64(0) // start of the open range; 0 if there is none, as 0 is not a counter
	all := n.yieldEdges(func(edge uint64) bool {
		if first == 0 {
			first = edge
			return true
		}
		begin := first
		first = 0
		return yield(begin, edge-1)
	})
	if all && first > 0 {
		yield(first, math.MaxUint64)
	}
}

// countRanges returns the number of ranges.
func (n *edgeTree) countRanges() (ranges int) {
	for range n.yieldRanges {
		ranges++
	}
	return ranges
}

// countAll returns the number of counters.
func (n *edgeTree) countAll() (size uint64) {
	for first, last := range n.yieldRanges {
		size += last - first + 1
	}
	return size
}

// lastCounter returns the highest counter, or 0 if there is none.
func (n *edgeTree) lastCounter() uint64 {
	if n == nil {
		return 0
	}
	if n.isOdd() {
		return math.MaxUint64
	}
	for n.left != nil {
		n = n.right
	}
	return n.at + uint64(bits.Len64(n.set)) - 2
}

// isSame reports whether n and m have the same counters.
func (n *edgeTree) isSame(m *edgeTree) bool {
	if n == nil || m == nil || n == m {
		return n == m
	}
	return n.at == m.at && n.set == m.set && n.left.isSame(m.left) && n.right.isSame(m.right)
}

// builder builds an edgeTree from ranges that are added in ascending order. The ranges may be
// adjacent.
type builder struct{ leaves []edgeTree }

func (b *builder) addRange(first, last uint64) {
	b.flipEdge(first)
	if last < math.MaxUint64 {
		b.flipEdge(last + 1)
	}
}

func (b *builder) flipEdge(edge uint64) {
	at := edge &^ leafMask
	if n := len(b.leaves); n == 0 || b.leaves[n-1].at != at {
		b.leaves = append(b.leaves, edgeTree{at: at})
	}
	b.leaves[len(b.leaves)-1].set ^= 1 << (edge & leafMask)
}

// build returns the tree of the added ranges. It omits leaves whose edges cancelled out because two
// ranges were adjacent.
func (b *builder) build() *edgeTree {
	return buildTree(slices.DeleteFunc(b.leaves, func(leaf edgeTree) bool { return leaf.set == 0 }))
}

func buildTree(leaves []edgeTree) *edgeTree {
	switch len(leaves) {
	case 0:
		return nil
	case 1:
		leaf := leaves[0]
		return &leaf // a copy, so that the leaf does not keep the slice alive
	}
	at := findFork(&leaves[0], &leaves[len(leaves)-1])
	i := sort.Search(len(leaves), func(i int) bool { return leaves[i].at >= at })
	return joinTrees(at, buildTree(leaves[:i]), buildTree(leaves[i:]))
}
