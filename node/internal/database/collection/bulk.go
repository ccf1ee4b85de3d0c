package collection

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
)

// This file builds whole trees from full pages, which is much cheaper than inserting each member.

// PagedOf returns a collection with the given members, which must be in the order of [Compare] for a sorted set.
// Except in a list, their names must be distinct. It is not for streams.
func PagedOf(kind Type, pages Pages, list []Member) *Paged {
	p := NewPaged(kind, pages)
	for _, t := range p.trees() {
		t.fill(func(yield func(int, Member) bool) {
			for i, position := range t.arrange(list) {
				m := list[position.at]
				if kind != SortedSet {
					m.Score = 0
				}
				if !yield(i, m) {
					return
				}
			}
		})
	}
	return p
}

type hashedPosition struct {
	hash uint64
	at   int
}

// arrange returns the positions of the members in the order of the tree.
func (t *tree) arrange(list []Member) []hashedPosition {
	order := make([]hashedPosition, len(list))
	for i := range order {
		order[i].at = i
	}
	if t.order != byHash {
		return order
	}
	for i := range order {
		order[i].hash = hashOf(list[i].Name)
	}
	slices.SortFunc(order, func(a, b hashedPosition) int {
		if a.hash != b.hash {
			return cmp.Compare(a.hash, b.hash)
		}
		return bytes.Compare(list[a.at].Name, list[b.at].Name)
	})
	return order
}

// Copy returns a copy of the collection in a new tree. It fills new pages, because those of the source are often
// half empty, and each page is a record to store.
func (p *Paged) Copy(pages Pages) *Paged {
	copied := NewPaged(p.kind, pages)
	copied.Stream = p.Stream
	if p.groups != nil {
		copied.groups = copied.newGroupTree()
		copied.lastNumber = p.lastNumber
	}
	sources := p.trees()
	for i, t := range copied.trees() {
		t.fill(sources[i].all())
	}
	return copied
}

// fill stores members in an empty tree. They must be in its order.
func (t *tree) fill(members iter.Seq2[int, Member]) {
	var children []child
	var low separator
	leaf := new(node)
	for _, m := range members {
		if leaf.count > 0 && leaf.size+maxMemberSize(m) > t.pageSize {
			children = append(children, child{t.add(leaf), leaf.count, low})
			t.bytes += int64(leaf.size)
			low = t.separate(leaf.member(leaf.count-1), m)
			leaf = &node{data: make([]byte, 0, t.pageSize), offsets: make([]uint32, 0, leaf.count)}
		}
		leaf.insert(leaf.count, m)
	}
	t.bytes += int64(leaf.size)
	t.root = leaf
	if children != nil {
		t.root = &node{level: 1}
		t.root.setChildren(append(children, child{t.add(leaf), leaf.count, low}))
	}
	t.fitRoot() // splits a root with too many children
}
