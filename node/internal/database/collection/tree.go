package collection

import (
	"bytes"
	"hash/crc32"
	"iter"
	"sort"
)

// order is how a tree arranges its members.
type order uint8

const (
	byPosition order = iota // as they were inserted
	byScore                 // by Compare
	byHash                  // by hashOf, and then by name
)

// tree is a counted B+tree: each reference to a subtree holds the number of its members, so that
// members can be found by position as well as by sort key. This file reads it, and edit.go changes
// it.
type tree struct {
	*pager
	order order
	root  *node // stored in the root record
	bytes int64 // of all encoded members
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// hashOf returns the sort key of a name, which is also its scan cursor. It is part of the format.
// It has 46 bits, so that it survives conversion to a number and back in Lua and JavaScript.
//
// The last two bytes are not hashed. Consecutive names, such as job IDs, thus share a page, and a
// batch of them writes few pages. Collisions do not affect the balance of the tree.
func hashOf(name []byte) uint64 {
	split := max(0, len(name)-2)
	suffix := uint64(0)
	for _, c := range name[split:] {
		suffix = suffix<<8 | uint64(c)
	}
	return uint64(crc32.Checksum(name[:split], castagnoli)>>2)<<16 | suffix
}

// keyOf returns the sort key of a member, for use with Compare.
func (t *tree) keyOf(m Member) Member {
	if t.order == byHash {
		m.Score = float64(hashOf(m.Name))
	}
	return m
}

// lowOf returns the sort key that separates child i from the child before it.
func (t *tree) lowOf(n *node, i int) Member {
	if low := &n.children[i].low; !low.isOmitted {
		return Member{Name: low.name, Score: low.score}
	}
	n = t.load(n, i)
	for !n.isLeaf() {
		n = t.load(n, 0)
	}
	return t.keyOf(n.member(0))
}

// descend finds the first sort key for which isAfter is true. It returns the position in the tree,
// and a leaf with the position in it. If the latter is 0, the previous member is below a separator
// for which isAfter is false.
func (t *tree) descend(isAfter func(key Member) bool) (at int, leaf *node, within int) {
	n := t.root
	for !n.isLeaf() {
		i := sort.Search(len(n.children)-1, func(i int) bool { return isAfter(t.lowOf(n, i+1)) })
		for before := range i {
			at += n.children[before].count
		}
		n = t.load(n, i)
	}
	within = sort.Search(n.count, func(i int) bool { return isAfter(t.keyOf(n.member(i))) })
	return at + within, n, within
}

// find returns the member with the same sort key as m and its position, or else the position at
// which m belongs.
func (t *tree) find(m Member) (at int, stored Member, found bool) {
	wanted := t.keyOf(m)
	at, leaf, within := t.descend(func(key Member) bool { return Compare(key, wanted) > 0 })
	if within > 0 {
		if stored = leaf.member(within - 1); bytes.Equal(stored.Name, m.Name) {
			return at - 1, stored, true
		}
	}
	return at, Member{}, false
}

// leafAt returns the leaf that holds a position, and the position of its first member.
func (t *tree) leafAt(at int) (leaf *node, start int) {
	n := t.root
	within := at
	for !n.isLeaf() {
		var i int
		i, within = n.locate(within)
		n = t.load(n, i)
	}
	return n, at - within
}

// all iterates over the members in order.
func (t *tree) all() iter.Seq2[int, Member] {
	return func(yield func(int, Member) bool) { t.walk(0, t.root.count, false, yield) }
}

// walk calls visit for a range of members until it returns false.
func (t *tree) walk(from, to int, backward bool, visit func(int, Member) bool) {
	var leaf *node
	start := 0
	for i := range to - from {
		at := from + i
		if backward {
			at = to - 1 - i
		}
		if leaf == nil || at < start || at >= start+leaf.count {
			leaf, start = t.leafAt(at)
		}
		if !visit(at, leaf.member(at-start)) {
			return
		}
	}
}
