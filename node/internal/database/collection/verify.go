package collection

import (
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
)

// ErrInconsistent means that the pages of a collection come from different points in time. The methods of
// [Paged] panic with an error that wraps it.
var ErrInconsistent = errors.New("the pages of a collection do not match")

func inconsistent(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInconsistent, fmt.Sprintf(format, args...))
}

// Verify loads every page once, and checks the counts, the sizes and the order of the members. It keeps one
// page for each level of the tree. Like the other methods, it panics if the pages are inconsistent.
func (p *Paged) Verify() {
	seed := maphash.MakeSeed()
	var sums []uint64
	for _, t := range p.trees() {
		v := verifier{tree: t, seed: seed, hasGroups: t == p.groups}
		v.visit(t.root)
		if v.size != t.bytes {
			panic(inconsistent("the members have %d bytes instead of %d", v.size, t.bytes))
		}
		if v.unowned != 0 {
			panic(inconsistent("the consumers and their groups have different pending entries"))
		}
		sums = append(sums, v.sum)
	}
	if p.kind == SortedSet && sums[0] != sums[1] {
		panic(inconsistent("the two trees of the sorted set have different members"))
	}
}

// verifier visits the members of one tree in order.
type verifier struct {
	*tree
	seed      maphash.Seed
	hasGroups bool

	// size and sum are the total length and the sum of the hashes of the encoded members.
	size int64
	sum  uint64
	// unowned is the sum of the hashes of the pending entries of groups, minus that of consumers.
	unowned uint64
	// last is the last sort key, of a member or of a separator.
	last        *Member
	isSeparator bool
}

func (v *verifier) visit(n *node) {
	for i := 0; n.isLeaf() && i < n.count; i++ {
		encoded := n.encoded(i)
		v.size += int64(len(encoded))
		v.sum += maphash.Bytes(v.seed, encoded)
		v.advance(v.keyOf(n.member(i)), false)
		if v.hasGroups {
			v.balance(n.member(i))
		}
	}
	for i, c := range n.children {
		if c.page >= v.next || slices.Contains(v.free, c.page) {
			panic(inconsistent("page %d is both used and free", c.page))
		}
		if i > 0 && !c.low.isOmitted {
			v.advance(Member{Name: c.low.name, Score: c.low.score}, true)
		}
		v.visit(v.load(n, i))
	}
}

// balance adds a member of the tree of groups to unowned.
func (v *verifier) balance(m Member) {
	type assignment struct {
		group, consumer uint64
		id              ID
	}
	switch group, tag, rest := splitName(m.Name); tag {
	case pendingTag:
		v.unowned += maphash.Comparable(v.seed, assignment{group, decodePending(m).owner, trailingID(m)})
	case ownerTag:
		r := reader{data: rest}
		v.unowned -= maphash.Comparable(v.seed, assignment{group, r.number(), trailingID(m)})
	}
}

// advance checks that key follows the last one. A member may equal the separator before it.
func (v *verifier) advance(key Member, isSeparator bool) {
	if v.order == byPosition {
		return
	}
	if v.last != nil {
		if order := Compare(*v.last, key); order > 0 || order == 0 && !v.isSeparator {
			panic(inconsistent("the members are out of order"))
		}
	}
	v.last = &key
	v.isSeparator = isSeparator
}
