package index

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/protocol7/snakes/replication"
)

// cellRef refers to a cell by its position in the slabs, in units. 0 refers to none.
type cellRef uint32

const (
	unit      = 8       // bytes; the length of a cell is a multiple of it
	slabUnits = 1 << 17 // 1 MiB; as a cellRef has 32 bits, all cells together can take 32 GiB
	lineUnits = 64 / unit
	lastSlab  = math.MaxUint32 - slabUnits
)

// slabs is a slab allocator for cells. As cells have no pointers, the garbage collector does not
// look into the slabs. It does not free single cells, either: a removed one is reused for a key of
// the same length.
type slabs struct {
	all  [][]byte
	next cellRef // the end of the last cell
	// freeLists has the first free cell of each length. The first bytes of each refer to the next.
	freeLists [(cellHeadSize+replication.MaxKeyBytes)/unit + 2]cellRef
	freeUnits int64 // the total length of the cells in freeLists
}

// bytesAt returns the slab from the start of a cell to the end of the slab.
func (s *slabs) bytesAt(r cellRef) []byte { return s.all[r/slabUnits][r%slabUnits*unit:] }

// key returns the key of a cell. The slice is valid only until the cell is released.
func (s *slabs) key(r cellRef) []byte {
	b := s.bytesAt(r)
	return b[cellHeadSize : cellHeadSize+int(b[cellHeadSize-1])]
}

// sortsBefore returns a function that reports whether the key of a cell sorts before key.
func (s *slabs) sortsBefore(key string) func(cellRef) bool {
	return func(r cellRef) bool { return string(s.key(r)) < key }
}

// compareKeys compares two cells by their keys.
func (s *slabs) compareKeys(a, b cellRef) int { return bytes.Compare(s.key(a), s.key(b)) }

// cloneForKeys returns slabs from which the keys of all present cells can be read without a lock,
// while s changes.
func (s *slabs) cloneForKeys() *slabs { return &slabs{all: slices.Clone(s.all)} }

func (s *slabs) load(r cellRef) cell { return decodeCell(s.bytesAt(r)) }

func (s *slabs) store(r cellRef, c cell) { c.encodeTo(s.bytesAt(r)) }

func unitsFor(key int) cellRef { return cellRef(cellHeadSize+key+unit-1) / unit }

// allocate returns a cell for key; its other content is arbitrary.
func (s *slabs) allocate(key string) cellRef {
	n := unitsFor(len(key))
	r := s.freeLists[n]
	if r != 0 {
		s.freeLists[n] = cellRef(binary.LittleEndian.Uint32(s.bytesAt(r)))
		s.freeUnits -= int64(n)
	} else {
		r = s.grow(n)
	}
	b := s.bytesAt(r)
	b[cellHeadSize-1] = uint8(len(key))
	copy(b[cellHeadSize:], key)
	return r
}

// grow returns n units after all cells.
func (s *slabs) grow(n cellRef) cellRef {
	// 0 refers to no cell; and this aligns most cells with cache lines.
	s.next = max(s.next, lineUnits)
	if s.next%slabUnits+n > slabUnits {
		s.next += slabUnits - s.next%slabUnits
	}
	if s.next > lastSlab {
		panic("index: cells have reached the limit of 32 GiB")
	}
	r := s.next
	s.next += n
	slab := int(r / slabUnits)
	need := int(r%slabUnits+n) * unit
	switch {
	case slab == len(s.all) && slab > 0:
		s.all = append(s.all, make([]byte, slabUnits*unit))
	case slab == len(s.all):
		s.all = append(s.all, make([]byte, 64*unit*lineUnits))
	case need > len(s.all[slab]): // the first slab grows, so that few keys take little memory
		grown := make([]byte, min(2*len(s.all[slab]), slabUnits*unit))
		copy(grown, s.all[slab])
		s.all[slab] = grown
	}
	return r
}

// release makes a cell available to other keys.
func (s *slabs) release(r cellRef) {
	b := s.bytesAt(r)
	n := unitsFor(int(b[cellHeadSize-1]))
	binary.LittleEndian.PutUint32(b, uint32(s.freeLists[n]))
	s.freeLists[n] = r
	s.freeUnits += int64(n)
}

// freeBytes returns how many bytes are left after all cells.
func (s *slabs) freeBytes() int64 { return (lastSlab - int64(s.next)) * unit }
