package index

import (
	"hash/maphash"
	"math/bits"
)

// hashTable maps keys to cells. It uses open addressing, takes 5 bytes per slot and has no
// pointers for the garbage collector to follow. A Go map from hashes to cells is larger. The
// zero hashTable is not ready for use.
//
// The table is divided by hash into parts, which grow and shrink independently. So no call has to
// move all cells.
type hashTable struct {
	cells *slabs
	seed  maphash.Seed
	parts [partCount]tablePart
}

// With a million keys, each of the partCount parts has a few thousand cells. Moving those takes a
// fraction of a millisecond.
const partCount = 256

// minPartLength is the length below which a part does not shrink.
const minPartLength = 32

// tablePart is an array of slots. The hash of a key determines its home slot. Invariant: all slots
// from the home of a cell up to the cell are in use.
type tablePart struct {
	// Some bits of the hash of the cell in the same slot, never 0; 0 marks an empty slot.
	tags  []uint8
	cells []cellRef
	used  int
}

func newTable(cells *slabs) *hashTable { return &hashTable{cells: cells, seed: maphash.MakeSeed()} }

// hashKey returns the part of a key, its tag, which differs from those of most other keys there,
// and a number that determines its home.
func (t *hashTable) hashKey(key string) (p *tablePart, tag uint8, home uint32) {
	return t.splitHash(maphash.String(t.seed, key))
}

// hashCell is hashKey for the key of a cell.
func (t *hashTable) hashCell(r cellRef) (p *tablePart, tag uint8, home uint32) {
	// maphash.String returns the same for the same bytes.
	return t.splitHash(maphash.Bytes(t.seed, t.cells.key(r)))
}

func (t *hashTable) splitHash(h uint64) (p *tablePart, tag uint8, home uint32) {
	return &t.parts[h%partCount], uint8(h>>16) | 1, uint32(h >> 32)
}

// find returns the cell of key, or 0 if there is none.
func (t *hashTable) find(key string) cellRef {
	p, tag, home := t.hashKey(key)
	if p.used == 0 {
		return 0
	}
	for i := p.homeIndex(home); p.tags[i] != 0; i = p.nextIndex(i) {
		if p.tags[i] == tag && string(t.cells.key(p.cells[i])) == key {
			return p.cells[i]
		}
	}
	return 0
}

// add adds a cell for a key that is not in the table.
func (t *hashTable) add(r cellRef) {
	p, tag, home := t.hashCell(r)
	if !p.canHold(p.used + 1) {
		t.resize(p, len(p.cells)+len(p.cells)/2+8)
	}
	p.used++
	p.insert(r, tag, home)
}

// remove removes a cell, which must be in the table.
func (t *hashTable) remove(r cellRef) {
	p, _, home := t.hashCell(r)
	i := p.homeIndex(home)
	for p.cells[i] != r {
		i = p.nextIndex(i)
	}
	p.used--
	p.setSlot(i, 0, 0)
	// Reinsert the following cells to keep the invariant.
	for i = p.nextIndex(i); p.tags[i] != 0; i = p.nextIndex(i) {
		moving := p.cells[i]
		p.setSlot(i, 0, 0)
		_, tag, home := t.hashCell(moving)
		p.insert(moving, tag, home)
	}
	// A part grows again only when it has far more cells.
	if length := len(p.cells); length > minPartLength && p.used < length/4 {
		t.resize(p, length/2)
	}
}

// len returns the number of cells.
func (t *hashTable) len() (n int) {
	for i := range t.parts {
		n += t.parts[i].used
	}
	return n
}

// reserve makes space for n cells, so that adding them moves few.
func (t *hashTable) reserve(n int) {
	for i := range t.parts {
		p := &t.parts[i]
		if each := n / partCount; each > 0 && !p.canHold(each) {
			t.resize(p, each+each/3+8)
		}
	}
}

// resize moves the cells of p to new arrays of the given length, which must be sufficient.
func (t *hashTable) resize(p *tablePart, length int) {
	old := p.cells
	p.tags = make([]uint8, length)
	p.cells = make([]cellRef, length)
	for _, r := range old {
		if r != 0 {
			_, tag, home := t.hashCell(r)
			p.insert(r, tag, home)
		}
	}
}

// canHold reports whether n cells leave a sixth of the slots empty. Searches end at empty slots.
func (p *tablePart) canHold(n int) bool { return n+n/5 < len(p.cells) }

// homeIndex returns the index of the home slot.
func (p *tablePart) homeIndex(home uint32) int {
	high, _ := bits.Mul32(home, uint32(len(p.cells)))
	return int(high)
}

func (p *tablePart) nextIndex(i int) int {
	i++
	if i < len(p.cells) {
		return i
	}
	return 0
}

// insert puts r into the first empty slot from its home on.
func (p *tablePart) insert(r cellRef, tag uint8, home uint32) {
	i := p.homeIndex(home)
	for p.tags[i] != 0 {
		i = p.nextIndex(i)
	}
	p.setSlot(i, tag, r)
}

func (p *tablePart) setSlot(i int, tag uint8, r cellRef) {
	p.tags[i] = tag
	p.cells[i] = r
}
