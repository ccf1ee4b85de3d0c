package collection

import (
	"bytes"
	"iter"
	"slices"
)

// Paged is a collection that is stored as a root record and pages. Its members have positions: a
// list has its own order, a sorted set and a stream that of [Compare], and a hash or set an
// arbitrary but fixed one. Ranges of positions exclude their end.
//
// Methods copy the members that they are given, and the bytes that they return never change. They
// panic if the pages are inconsistent. A Paged is not safe for concurrent use.
type Paged struct {
	// Stream is used by streams only.
	Stream StreamState

	kind    Type
	pager   *pager
	members *tree
	// names finds members by name. It is a second tree in a sorted set, and otherwise members.
	names *tree
	// groups holds the consumer groups of a stream, and is nil if there are none. lastNumber is the highest
	// number that a group or consumer has had.
	groups     *tree
	lastNumber uint64
}

// NewPaged returns an empty collection of type t.
func NewPaged(t Type, pages Pages) *Paged {
	p := &Paged{kind: t, pager: new(pager)}
	p.Use(pages)
	p.members = &tree{pager: p.pager, order: byScore, root: new(node)}
	p.names = p.members
	switch t {
	case Hash, Set:
		p.members.order = byHash
	case List:
		p.members.order = byPosition
	case SortedSet:
		p.names = &tree{pager: p.pager, order: byHash, root: new(node)}
	}
	return p
}

// Use sets the page store, which may differ between transactions.
func (p *Paged) Use(pages Pages) {
	p.pager.pages = pages
	p.pager.pageSize = PageSize(pages)
}

func (p *Paged) trees() []*tree {
	if p.kind == SortedSet {
		return []*tree{p.members, p.names}
	}
	if p.groups != nil {
		return []*tree{p.members, p.groups}
	}
	return []*tree{p.members}
}

// Type returns the Redis type.
func (p *Paged) Type() Type { return p.kind }

// ContentType returns the content type of the root record.
func (p *Paged) ContentType() string { return pagedContentTypes[p.kind] }

// Len returns the number of members.
func (p *Paged) Len() int { return p.members.root.count }

// Size returns the approximate length of the root record.
func (p *Paged) Size() int64 {
	const header = 48
	size := header + len(p.pager.name) + 3*len(p.pager.free)
	for _, t := range p.trees() {
		size += t.root.size
	}
	return int64(size)
}

// Bytes returns the size of the members in all pages. A sorted set stores each member twice.
func (p *Paged) Bytes() (total int64) {
	for _, t := range p.trees() {
		total += t.bytes
	}
	return total
}

// Get returns the member with the given name, or nil. It is not for lists.
func (p *Paged) Get(name []byte) *Member {
	if m := p.Finder().Get(name); m != nil {
		return new(*m) // keeps the Finder on the stack
	}
	return nil
}

// Find returns the position of the member with the given name, or -1. It is not for lists.
func (p *Paged) Find(name []byte) int {
	if p.kind == SortedSet {
		if m := p.Finder().Get(name); m != nil {
			return mustFind(p.members, *m)
		}
	} else if at, _, found := p.names.find(Member{Name: name}); found {
		return at
	}
	return -1
}

// mustFind returns the position of a member that the other tree of a sorted set holds.
func mustFind(t *tree, m Member) int {
	at, _, found := t.find(m)
	if !found {
		panic(inconsistent("a member is missing from one tree of the sorted set"))
	}
	return at
}

// Search returns the first position of a sorted set or stream from which isAfter is true. isAfter
// is also called with scores and names that lie between members.
func (p *Paged) Search(isAfter func(Member) bool) int {
	at, _, _ := p.members.descend(isAfter)
	return at
}

// Walk iterates over a range of positions, during which the collection must not change.
func (p *Paged) Walk(from, to int, backward bool) iter.Seq2[int, Member] {
	return func(yield func(int, Member) bool) { p.members.walk(from, to, backward, yield) }
}

// Slice returns a range of members.
func (p *Paged) Slice(from, to int) []Member {
	list := make([]Member, 0, to-from)
	for _, m := range p.Walk(from, to, false) {
		list = append(list, m)
	}
	return list
}

// PageStart rounds a position down to the start of its page. It leaves Len unchanged.
func (p *Paged) PageStart(at int) int {
	if at > 0 && at < p.Len() {
		_, at = p.members.leafAt(at)
	}
	return at
}

// Scan returns about count members of a hash, set or sorted set, and the cursor that follows them.
// A scan starts and ends with the cursor 0. It returns each member that exists throughout exactly
// once, because a cursor is a sort key and does not depend on the shape of the tree.
func (p *Paged) Scan(cursor uint64, count int) (list []Member, next uint64) {
	const (
		maxBytes       = 1 << 20
		memberOverhead = 16
	)
	from, _, _ := p.names.descend(func(key Member) bool { return key.Score >= float64(cursor) })
	size := 0
	p.names.walk(from, p.Len(), false, func(_ int, m Member) bool {
		isFull := len(list) >= max(count, 1) || size >= maxBytes
		if isFull && hashOf(m.Name) != hashOf(list[len(list)-1].Name) {
			next = hashOf(m.Name)
			return false
		}
		list = append(list, m)
		size += memberOverhead + len(m.Name) + len(m.Value)
		return true
	})
	return list, next
}

// Put adds members, or replaces those with the same names. A list or stream appends them.
func (p *Paged) Put(batch ...Member) {
	for _, m := range batch {
		if p.kind != SortedSet {
			m.Score = 0
		}
		if p.kind == List || p.kind == Stream {
			p.members.insert(p.Len(), m)
		} else {
			p.putNamed(m)
		}
	}
}

func (p *Paged) putNamed(m Member) {
	at, old, found := p.names.find(m)
	switch {
	case !found:
		p.names.insert(at, m)
	case old.Score == m.Score && bytes.Equal(old.Value, m.Value):
		return
	default:
		p.names.replace(at, m)
	}
	if p.kind != SortedSet {
		return
	}
	if found {
		at = mustFind(p.members, old)
		p.members.remove(at, at+1)
	}
	at, _, _ = p.members.find(m)
	p.members.insert(at, m)
}

// Insert inserts elements into a list before a position.
func (p *Paged) Insert(at int, elements ...Member) {
	if at == p.Len() {
		p.Put(elements...)
		return
	}
	for _, m := range slices.Backward(elements) {
		p.members.insert(at, Member{Name: m.Name})
	}
}

// Replace replaces an element of a list.
func (p *Paged) Replace(at int, element Member) { p.members.replace(at, element) }

// RemoveAt removes the members at the given positions, which are distinct and ascending.
func (p *Paged) RemoveAt(positions []int) {
	for _, at := range slices.Backward(positions) {
		p.remove(at, at+1)
	}
}

// RemoveRange removes a range of members.
func (p *Paged) RemoveRange(from, to int) {
	if !p.isCheaperToRebuild(to - from) {
		p.remove(from, to)
		return
	}
	*p = *p.copyOf(p.pager.pages, p.Walk(0, from, false), p.Walk(to, p.Len(), false))
}

// Keep removes the members outside a range.
func (p *Paged) Keep(from, to int) {
	if p.isCheaperToRebuild(p.Len() - (to - from)) {
		*p = *p.copyOf(p.pager.pages, p.Walk(from, to, false))
		return
	}
	p.remove(to, p.Len())
	p.remove(0, from)
}

// isCheaperToRebuild reports whether a removal should copy the remaining members to a new tree. The
// page store then reclaims the old tree in the background, however large it is.
func (p *Paged) isCheaperToRebuild(removed int) bool {
	const fewPages = 16
	cost := p.Len() - removed + p.groupRecords()
	if p.kind != SortedSet { // freeing whole pages is cheaper than rewriting those of the second tree
		cost *= 4
	}
	return cost < removed && p.Bytes() > int64(fewPages*p.pager.pageSize)
}

// groupRecords returns the number of members in the tree of groups.
func (p *Paged) groupRecords() int {
	if p.groups == nil {
		return 0
	}
	return p.groups.root.count
}

func (p *Paged) remove(from, to int) {
	if from == to {
		return
	}
	if p.kind == SortedSet {
		for _, m := range p.Walk(from, to, false) {
			at := mustFind(p.names, m)
			p.names.remove(at, at+1)
		}
	}
	p.members.remove(from, to)
}

// copyOf inserts the members in parts into a new tree.
func (p *Paged) copyOf(pages Pages, parts ...iter.Seq2[int, Member]) *Paged {
	copied := NewPaged(p.kind, pages)
	copied.Stream = p.Stream
	for _, part := range parts {
		for _, m := range part {
			copied.Put(m)
		}
	}
	if p.groups != nil {
		copied.groups = copied.newGroupTree()
		copied.lastNumber = p.lastNumber
		p.groups.walk(0, p.groupRecords(), false, func(at int, m Member) bool {
			copied.groups.insert(at, m)
			return true
		})
	}
	return copied
}
