package collection

import (
	"bytes"
	"hash/maphash"
	"math/bits"
)

// Index finds names in a list of members, which every call must pass. It is an open-addressing hash table, which is
// several times faster than a map. A slot holds a position plus one, or 0 if it is empty.
type Index []uint32

var seed = maphash.MakeSeed()

// NewIndex returns an empty index for at most count names.
func NewIndex(count int) Index { return make(Index, 1<<bits.Len(uint(2*count))) }

// Find returns the position of a name, or -1.
func (x Index) Find(list []Member, name []byte) int { return int(*x.slotOf(list, name)) - 1 }

// Add returns the position of a name. A new name gets the position next, where the caller must then store it.
func (x Index) Add(list []Member, name []byte, next int) int {
	slot := x.slotOf(list, name)
	if *slot == 0 {
		*slot = uint32(next) + 1
	}
	return int(*slot) - 1
}

func (x Index) slotOf(list []Member, name []byte) *uint32 {
	mask := uint64(len(x) - 1)
	i := maphash.Bytes(seed, name) & mask
	for x[i] != 0 && !bytes.Equal(list[x[i]-1].Name, name) {
		i = (i + 1) & mask
	}
	return &x[i]
}
