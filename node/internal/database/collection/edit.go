package collection

import (
	"bytes"
	"slices"
)

// This file changes a tree. Every changed page is replicated, so it changes as few as it can.

// minSplitChildren leaves both halves of a split inner node with at least two children.
const minSplitChildren = 4

// edge says whether a change is at an end of the tree. Queues grow and shrink there, so pages at
// the ends are filled completely and are not merged.
type edge uint8

const (
	inside edge = iota
	front
	back
)

func (t *tree) edgeOf(from, to int) edge {
	switch {
	case to == t.root.count:
		return back
	case from == 0:
		return front
	}
	return inside
}

// insert inserts a member at a position, which must agree with the order of the tree.
func (t *tree) insert(at int, m Member) {
	t.put(t.root, at, m, false, t.edgeOf(at, at))
	t.fitRoot()
}

// replace replaces the member at a position by one with the same sort key.
func (t *tree) replace(at int, m Member) {
	t.put(t.root, at, m, true, inside)
	t.fitRoot()
}

// put inserts or replaces a member below n, and reports whether n must be stored.
func (t *tree) put(n *node, at int, m Member, replaces bool, where edge) (isDirty bool) {
	if n.isLeaf() {
		before := n.size
		if replaces {
			n.remove(at, at+1)
		}
		n.insert(at, m)
		t.bytes += int64(n.size - before)
		return true
	}
	i, within := n.locate(at)
	if within == 0 && i > 0 && t.order != byPosition && Compare(t.keyOf(m), t.lowOf(n, i)) < 0 {
		i--
		within = n.children[i].count
	}
	below := t.load(n, i)
	if where != inside && below.isLeaf() && below.size+maxMemberSize(m) > t.pageSize {
		t.addLeaf(n, below, m, where)
		return true
	}
	if t.put(below, within, m, replaces, where) {
		t.store(n.children[i].page, below)
	}
	isDirty = n.setCount(i, below.count)
	if isSplittable(below, t.pageSize) {
		t.split(n, i, below)
		return true
	}
	return isDirty
}

// addLeaf puts m in a new leaf at an end of the tree, so that the full leaf next to it is not written.
func (t *tree) addLeaf(parent, full *node, m Member, where edge) {
	leaf := new(node)
	leaf.insert(0, m)
	t.bytes += int64(leaf.size)
	added := child{page: t.add(leaf), count: 1}
	if where == front {
		parent.hot = 0
		parent.children[0].low = t.separate(m, full.member(0))
	} else {
		parent.hot = len(parent.children)
		added.low = t.separate(full.member(full.count-1), m)
	}
	parent.setChildren(slices.Insert(parent.children, parent.hot, added))
}

// isSplittable reports whether n exceeds limit and can be split. A large member has its own page.
func isSplittable(n *node, limit int) bool {
	return n.size > limit && (len(n.offsets) > 1 || len(n.children) >= minSplitChildren)
}

// split divides left, which is child i of parent, into two or more pages.
func (t *tree) split(parent *node, i int, left *node) {
	page := parent.children[i].page
	right, low := t.cut(left)
	t.store(page, left)
	parent.children[i].count = left.count
	parent.setChildren(slices.Insert(parent.children, i+1, child{t.add(right), right.count, low}))
	if isSplittable(right, t.pageSize) {
		t.split(parent, i+1, right)
	}
	if isSplittable(left, t.pageSize) {
		t.split(parent, i, left)
	}
}

// cut moves the end of n to a new node, and returns that node and its separator.
func (t *tree) cut(n *node) (right *node, low separator) {
	if !n.isLeaf() {
		at := len(n.children) / 2
		right = &node{level: n.level}
		right.setChildren(slices.Clone(n.children[at:]))
		n.setChildren(slices.Clone(n.children[:at]))
		return right, right.children[0].low
	}
	at := n.middle()
	low = t.separate(n.member(at-1), n.member(at))
	right = n.slice(at, n.count)
	*n = *n.slice(0, at)
	return right, low
}

// separate returns the shortest separator between two members.
func (t *tree) separate(left, right Member) separator {
	if t.order == byPosition {
		return separator{}
	}
	left = t.keyOf(left)
	right = t.keyOf(right)
	if left.Score != right.Score {
		return separator{score: right.Score}
	}
	common := 0
	for common < len(left.Name) && left.Name[common] == right.Name[common] {
		common++
	}
	if common >= t.pageSize/8 {
		return separator{isOmitted: true}
	}
	return separator{score: right.Score, name: bytes.Clone(right.Name[:common+1])}
}

// rootLimit returns the size up to which a node may be the root. An inner root is kept small,
// because it is written in addition to the leaf that has changed.
func (t *tree) rootLimit(n *node) int {
	if n.isLeaf() {
		return t.pageSize
	}
	return t.pageSize / 4
}

// fitRoot removes or adds levels until the root is neither redundant nor too large.
func (t *tree) fitRoot() {
	if t.root.count == 0 {
		t.root = new(node)
	}
	for len(t.root.children) == 1 {
		only := t.load(t.root, 0)
		if only.isLeaf() && only.size > t.pageSize/2 {
			break
		}
		t.release(t.root.children[0].page)
		t.root = only
	}
	for isSplittable(t.root, t.rootLimit(t.root)) || t.root.isLeaf() && t.root.size > t.pageSize {
		old := t.root
		t.root = &node{level: old.level + 1}
		t.root.setChildren([]child{{page: t.add(old), count: old.count}})
		if isSplittable(old, 0) {
			t.split(t.root, 0, old)
		}
	}
}

// remove removes a range of members, which must not be empty.
func (t *tree) remove(from, to int) {
	t.removeBelow(t.root, from, to, t.edgeOf(from, to))
	t.fitRoot()
}

// removeBelow removes a range of the members below n, and reports whether n must be stored.
func (t *tree) removeBelow(n *node, from, to int, where edge) (isDirty bool) {
	if n.isLeaf() {
		before := n.size
		n.remove(from, to)
		t.bytes += int64(n.size - before)
		return true
	}
	first, within := n.locate(from)
	i := first
	for left := to - from; left > 0; within = 0 {
		below := t.load(n, i)
		page := n.children[i].page
		count := min(left, below.count-within)
		left -= count
		if count == below.count {
			t.drop(page, below)
			n.setChildren(slices.Delete(n.children, i, i+1))
			isDirty = true
			continue
		}
		if t.removeBelow(below, within, within+count, where) {
			t.store(page, below)
		}
		isDirty = n.setCount(i, below.count) || isDirty
		i++
	}
	for i--; i >= first && where == inside; i-- {
		if t.load(n, i).size < t.pageSize/4 && (t.merge(n, i) || t.merge(n, i-1)) {
			isDirty = true
		}
	}
	return isDirty
}

// drop frees a page and all pages below it.
func (t *tree) drop(page uint64, n *node) {
	if n.isLeaf() {
		t.bytes -= int64(n.size)
	}
	for i := range n.children {
		t.drop(n.children[i].page, t.load(n, i))
	}
	t.release(page)
}

// merge joins the children i and i+1 if both exist and the result has space to grow.
func (t *tree) merge(parent *node, i int) bool {
	if i < 0 || i+1 >= len(parent.children) {
		return false
	}
	left := t.load(parent, i)
	right := t.load(parent, i+1)
	limit := t.pageSize
	if parent == t.root && len(parent.children) == 2 {
		limit = t.rootLimit(left)
	}
	if left.size+right.size > limit*7/8 {
		return false
	}
	left.absorb(right, parent.children[i+1].low)
	t.store(parent.children[i].page, left)
	t.release(parent.children[i+1].page)
	parent.children[i].count = left.count
	parent.setChildren(slices.Delete(parent.children, i+1, i+2))
	return true
}
