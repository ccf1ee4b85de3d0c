package command

import "slices"

// This file inserts and deletes members. It moves the members on the shorter side of the position, so that
// a change at either end of a collection takes constant time on average.

// insertAt inserts members before list[at].
func (f *flat) insertAt(at int, added ...member) {
	if at >= len(f.list)/2 {
		f.list = slices.Insert(f.list, at, added...)
		return
	}
	f.extendFront(len(added))
	copy(f.list, f.list[len(added):][:at])
	copy(f.list[at:], added)
}

// extendFront puts n members with arbitrary contents before the list, which must not be empty.
func (f *flat) extendFront(n int) {
	offset := len(f.backing) - cap(f.list)
	if offset < n || &f.backing[offset] != &f.list[0] { // append may have moved the list
		spare := len(f.list) / 16 // at each end
		offset = n + spare
		f.backing = make([]member, offset+len(f.list)+spare)
		copy(f.backing[offset:], f.list)
	}
	f.list = f.backing[offset-n : offset+len(f.list)]
}

// deleteRange deletes list[from:to].
func (f *flat) deleteRange(from, to int) {
	if from >= len(f.list)-to {
		f.list = slices.Delete(f.list, from, to)
		return
	}
	copy(f.list[to-from:], f.list[:from])
	clear(f.list[:to-from])
	f.list = f.list[to-from:]
}

// deleteAt deletes the members at the given positions, which are distinct and ascending.
func (f *flat) deleteAt(positions []int) {
	if len(positions) == 1 {
		f.deleteRange(positions[0], positions[0]+1)
		return
	}
	for i, at := range positions {
		next := len(f.list)
		if i+1 < len(positions) {
			next = positions[i+1]
		}
		copy(f.list[at-i:], f.list[at+1:next])
	}
	f.list = slices.Delete(f.list, len(f.list)-len(positions), len(f.list))
}
