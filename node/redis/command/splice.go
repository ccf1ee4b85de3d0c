package command

import "slices"

// This file inserts and deletes members. It moves the members on the shorter side of the position, so that
// a change at either end of a collection takes constant time on average.

// insertAt inserts members before list[at].
func (c *members) insertAt(at int, added ...member) {
	if at >= len(c.list)/2 {
		c.list = slices.Insert(c.list, at, added...)
		return
	}
	c.extendFront(len(added))
	copy(c.list, c.list[len(added):][:at])
	copy(c.list[at:], added)
}

// extendFront puts n members with arbitrary contents before the list, which must not be empty.
func (c *members) extendFront(n int) {
	offset := len(c.backing) - cap(c.list)
	if offset < n || &c.backing[offset] != &c.list[0] { // append may have moved the list
		spare := len(c.list) / 16 // at each end
		offset = n + spare
		c.backing = make([]member, offset+len(c.list)+spare)
		copy(c.backing[offset:], c.list)
	}
	c.list = c.backing[offset-n : offset+len(c.list)]
}

// deleteRange deletes list[from:to].
func (c *members) deleteRange(from, to int) {
	if from >= len(c.list)-to {
		c.list = slices.Delete(c.list, from, to)
		return
	}
	copy(c.list[to-from:], c.list[:from])
	c.list = c.list[to-from:]
}

// deleteAt deletes the members at the given positions, which are distinct and ascending.
func (c *members) deleteAt(positions []int) {
	if len(positions) == 1 {
		c.deleteRange(positions[0], positions[0]+1)
		return
	}
	for i, at := range positions {
		next := len(c.list)
		if i+1 < len(positions) {
			next = positions[i+1]
		}
		copy(c.list[at-i:], c.list[at+1:next])
	}
	c.list = c.list[:len(c.list)-len(positions)]
}
