package index

import (
	"iter"
	"slices"
	"sort"
)

// sortedList is a sorted list without duplicates. Callers supply the order with each call, as a
// function that reports whether an element sorts before the wanted position. The list consists of
// blocks, and both blocks and elements are found by binary search. If elements have no pointers,
// the garbage collector follows one pointer per block.
type sortedList[E comparable] struct {
	blocks []block[E] // Invariant: none is empty
	len    int
	// usageOf, if set, makes each block keep a subtotal. See keepSubtotals.
	usageOf func(E) subtotal
}

type block[E comparable] struct {
	elements []E
	shared   bool     // a caller of shareFrom has the elements, so a change has to copy them first
	subtotal subtotal // Invariant: the sum of usageOf over the elements, if the list has usageOf
}

// blockLength is the maximal length of a block. Moving half as many elements costs less than
// finding the position.
const blockLength = 256

// newSortedList returns a list of elements, which are sorted.
func newSortedList[E comparable](elements []E) sortedList[E] {
	l := sortedList[E]{len: len(elements)}
	for few := range slices.Chunk(elements, blockLength) {
		l.blocks = append(l.blocks, block[E]{elements: slices.Clone(few)})
	}
	return l
}

// search returns the position of the first element that does not sort before the wanted one: its
// block and its index there. The index can be the length of the block: then it is the first element
// of the next block, if there is one.
func (l *sortedList[E]) search(before func(E) bool) (b, i int) {
	if last := len(l.blocks) - 1; last >= 0 {
		// Most dots are added at the end.
		if n := len(l.blocks[last].elements); before(l.blocks[last].elements[n-1]) {
			return last, n
		}
	}
	b = sort.Search(len(l.blocks), func(b int) bool { return !before(l.blocks[b].elements[0]) })
	if b == 0 {
		return 0, 0
	}
	elements := l.blocks[b-1].elements
	return b - 1, sort.Search(len(elements), func(i int) bool { return !before(elements[i]) })
}

// find returns the position of e, and whether e is in the list.
func (l *sortedList[E]) find(e E, before func(E) bool) (b, i int, found bool) {
	b, i = l.search(before)
	if b < len(l.blocks) && i == len(l.blocks[b].elements) && b+1 < len(l.blocks) && l.blocks[b+1].elements[0] == e {
		return b + 1, 0, true
	}
	return b, i, b < len(l.blocks) && i < len(l.blocks[b].elements) && l.blocks[b].elements[i] == e
}

// add inserts e at its position, unless it is there.
func (l *sortedList[E]) add(e E, before func(E) bool) {
	b, i, found := l.find(e, before)
	if found {
		return
	}
	l.len++
	// Elements added in order fill the blocks.
	if b == len(l.blocks) || b+1 == len(l.blocks) && i == blockLength {
		l.blocks = append(l.blocks, block[E]{elements: []E{e}, subtotal: l.sum(e)})
		return
	}
	if all := l.blocks[b].elements; len(all) == blockLength {
		left := l.sum(all[:blockLength/2]...)
		right := l.blocks[b].subtotal.Minus(left)
		l.blocks[b] = block[E]{elements: slices.Clone(all[:blockLength/2]), subtotal: left}
		l.blocks = slices.Insert(l.blocks, b+1, block[E]{elements: slices.Clone(all[blockLength/2:]), subtotal: right})
		if i > blockLength/2 {
			b++
			i = i - blockLength/2
		}
	}
	l.blocks[b].elements = slices.Insert(l.writableBlock(b), i, e)
	l.blocks[b].subtotal = l.blocks[b].subtotal.Plus(l.sum(e))
}

// remove removes e, if it is there.
func (l *sortedList[E]) remove(e E, before func(E) bool) {
	b, i, found := l.find(e, before)
	if !found {
		return
	}
	l.len--
	l.blocks[b].elements = slices.Delete(l.writableBlock(b), i, i+1)
	l.blocks[b].subtotal = l.blocks[b].subtotal.Minus(l.sum(e))
	if len(l.blocks[b].elements) == 0 {
		l.blocks = slices.Delete(l.blocks, b, b+1)
		return
	}
	for left := max(0, b-1); left <= b && left+1 < len(l.blocks); left++ {
		if next := l.blocks[left+1].elements; len(l.blocks[left].elements)+len(next) <= blockLength/2 {
			l.blocks[left].elements = append(l.writableBlock(left), next...)
			l.blocks[left].subtotal = l.blocks[left].subtotal.Plus(l.blocks[left+1].subtotal)
			l.blocks = slices.Delete(l.blocks, left+1, left+2)
			return
		}
	}
}

// writableBlock returns the elements of a block for changing. It copies them if they are shared.
func (l *sortedList[E]) writableBlock(b int) []E {
	if l.blocks[b].shared {
		l.blocks[b].elements = slices.Clone(l.blocks[b].elements)
		l.blocks[b].shared = false
	}
	return l.blocks[b].elements
}

// valuesFrom yields the elements that do not sort before the wanted position.
func (l *sortedList[E]) valuesFrom(before func(E) bool) iter.Seq[E] {
	return func(yield func(E) bool) {
		b, i := l.search(before)
		for ; b < len(l.blocks); b++ {
			for _, e := range l.blocks[b].elements[i:] {
				if !yield(e) {
					return
				}
			}
			i = 0
		}
	}
}

// shareFrom returns the same elements as valuesFrom, in parts. Later changes of the list do not
// affect them. It copies no elements; the blocks are copied when they change.
func (l *sortedList[E]) shareFrom(before func(E) bool) [][]E {
	b, i := l.search(before)
	if b < len(l.blocks) && i == len(l.blocks[b].elements) {
		b++
		i = 0
	}
	parts := make([][]E, 0, len(l.blocks)-b)
	for ; b < len(l.blocks); b++ {
		l.blocks[b].shared = true
		parts = append(parts, l.blocks[b].elements[i:])
		i = 0
	}
	return parts
}

// keepSubtotals makes each block keep the sum of usageOf over its elements. From then on, the
// caller must call adjust whenever the usage of an element in the list changes.
func (l *sortedList[E]) keepSubtotals(usageOf func(E) subtotal) {
	l.usageOf = usageOf
	for b := range l.blocks {
		l.blocks[b].subtotal = l.sum(l.blocks[b].elements...)
	}
}

// adjust adds a change in the usage of e to the subtotal of its block.
func (l *sortedList[E]) adjust(e E, before func(E) bool, change subtotal) {
	if b, _, found := l.find(e, before); found {
		l.blocks[b].subtotal = l.blocks[b].subtotal.Plus(change)
	}
}

// sum returns the usage of elements, which is zero if the list keeps no subtotals.
func (l *sortedList[E]) sum(elements ...E) (total subtotal) {
	if l.usageOf != nil {
		for _, e := range elements {
			total = total.Plus(l.usageOf(e))
		}
	}
	return total
}

// runsBetween yields the elements from one position up to another, in one run per block, each with
// its usage.
func (l *sortedList[E]) runsBetween(beforeStart, beforeEnd func(E) bool) iter.Seq2[[]E, subtotal] {
	return func(yield func([]E, subtotal) bool) {
		b, start := l.search(beforeStart)
		last, end := l.search(beforeEnd)
		for ; b <= last && b < len(l.blocks); b++ {
			run := l.blocks[b].elements
			usage := l.blocks[b].subtotal
			if b == last {
				run = run[:end]
			}
			run = run[start:]
			start = 0
			if len(run) < len(l.blocks[b].elements) {
				usage = l.sum(run...)
			}
			if !yield(run, usage) {
				return
			}
		}
	}
}
