package collection

import (
	"bytes"
	"hash/maphash"
	"iter"
)

// Finder looks up members by name. It keeps its last leaf, so names in the order of [Paged.InNameOrder] take one
// descent from the root for each page.
type Finder struct {
	tree *tree
	// leaf is the page for the sort keys from start up to, but not including, end. That range is empty at first.
	leaf       *node
	start, end nameKey
	found      Member
}

// nameKey is the sort key of a name.
type nameKey struct {
	hash float64 // 0 in a stream, which is ordered by name
	name []byte
}

func (k nameKey) isBelow(other nameKey) bool {
	return k.hash < other.hash || k.hash == other.hash && bytes.Compare(k.name, other.name) < 0
}

// afterAllNames is above the sort key of every name.
const afterAllNames = 1 << 64

// Finder returns a Finder, during whose use the collection must not change. It is not for lists.
func (p *Paged) Finder() *Finder { return &Finder{tree: p.names} }

// InNameOrder iterates over a hash, set or sorted set in an order of the names that all paged collections share.
func (p *Paged) InNameOrder() iter.Seq2[int, Member] { return p.names.all() }

// Get returns the member with the given name, or nil. The next call overwrites the result.
func (f *Finder) Get(name []byte) *Member {
	wanted := nameKey{f.tree.keyOf(Member{Name: name}).Score, name}
	if wanted.isBelow(f.start) || !wanted.isBelow(f.end) {
		f.descend(wanted)
	}
	at := f.leaf.findName(name)
	if at < 0 {
		return nil
	}
	f.found = f.leaf.member(at)
	return &f.found
}

// descend moves to the leaf in which a sort key belongs.
func (f *Finder) descend(wanted nameKey) {
	f.start = nameKey{}
	f.end = nameKey{hash: afterAllNames}
	n := f.tree.root
	for !n.isLeaf() {
		first := 0
		for last := len(n.children) - 1; first < last; {
			middle := (first + last + 1) / 2
			low := f.tree.lowOf(n, middle)
			if key := (nameKey{low.Score, low.Name}); wanted.isBelow(key) {
				f.end = key
				last = middle - 1
			} else {
				f.start = key
				first = middle
			}
		}
		n = f.tree.load(n, first)
	}
	f.leaf = n
}

// name returns the name of member i of a leaf.
func (n *node) name(i int) []byte {
	r := reader{data: n.data[n.offsets[i]:]}
	return r.bytes()
}

func fingerprintOf(name []byte) byte { return byte(maphash.Bytes(seed, name)) }

// findName returns the position of a name in a leaf, or -1. It scans the fingerprints, because a binary search would
// wait for a cache miss in each step.
func (n *node) findName(name []byte) int {
	if n.fingerprints == nil {
		n.fingerprints = make([]byte, n.count)
		for i := range n.fingerprints {
			n.fingerprints[i] = fingerprintOf(n.name(i))
		}
	}
	wanted := fingerprintOf(name)
	for at := 0; ; at++ {
		skipped := bytes.IndexByte(n.fingerprints[at:], wanted)
		if skipped < 0 {
			return -1
		}
		if at += skipped; bytes.Equal(n.name(at), name) {
			return at
		}
	}
}
