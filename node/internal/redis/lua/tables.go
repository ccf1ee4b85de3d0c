package lua

import "slices"

var tableFunctions = map[string]func(Call) []Value{
	"concat": tableConcat, "insert": tableInsert, "remove": tableRemove, "sort": tableSort,
	"getn": tableLen, "maxn": tableMaxKey, "foreach": tableForEach, "foreachi": tableForEachIndex,
}

func tableLen(c Call) []Value { return one(float64(c.table(0).Len())) }

func tableMaxKey(c Call) []Value {
	t := c.table(0)
	largest := float64(t.Len())
	c.Work(len(t.entries))
	for _, e := range t.entries {
		if n, ok := e.key.(float64); ok && e.value != nil {
			largest = max(largest, n)
		}
	}
	return one(largest)
}

func tableForEach(c Call) []Value {
	t := c.table(0)
	f := c.function(1)
	for key, v, _ := c.Next(t, nil); key != nil; key, v, _ = c.Next(t, key) {
		if result := first(c.callback(f, key, v)); result != nil {
			return one(result)
		}
	}
	return nil
}

func tableForEachIndex(c Call) []Value {
	t := c.table(0)
	f := c.function(1)
	for i := range t.Len() {
		key := Value(float64(i + 1))
		if result := first(c.callback(f, key, t.Get(key))); result != nil {
			return one(result)
		}
	}
	return nil
}

func tableConcat(c Call) []Value {
	separator := ""
	if c.Arg(1) != nil {
		separator = c.text(1)
	}
	t := c.table(0)
	from := c.integerOr(2, 1)
	to := c.integerOr(3, t.Len())
	out := buffer{machine: c.Machine}
	for i := from; i <= to; i++ {
		v := t.Get(float64(i))
		text, ok := Text(v)
		if !ok {
			c.Failf("invalid value (%s) at index %d in table for 'concat'", TypeName(v), i)
		}
		if out.write(text); i < to {
			out.write(separator)
		}
	}
	return one(out.String())
}

// writableTable returns the first argument, which must be a table that is not frozen.
func (c Call) writableTable() *Table {
	t := c.table(0)
	if t.frozen {
		c.failFrozen(c.inside())
	}
	return t
}

func tableInsert(c Call) []Value {
	t := c.writableTable()
	end := t.Len() + 1
	switch len(c.Args) {
	case 2:
		c.rawSet(t, float64(end), c.Args[1], c.inside())
	case 3:
		at := c.integer(1)
		for i := end; i > at; i-- {
			c.rawSet(t, float64(i), t.Get(float64(i-1)), c.inside())
		}
		c.rawSet(t, float64(at), c.Args[2], c.inside())
	default:
		c.Failf("wrong number of arguments to 'insert'")
	}
	return nil
}

func tableRemove(c Call) []Value {
	t := c.writableTable()
	end := t.Len()
	at := c.integerOr(1, end)
	if at < 1 || at > end {
		return nil
	}
	removed := t.array[at-1]
	c.Work((end - at) / 4)
	t.array = slices.Delete(t.array, at-1, at)
	t.trim()
	return one(removed)
}

func tableSort(c Call) []Value {
	s := sorter{call: c, table: c.writableTable()}
	if c.Arg(1) != nil {
		s.compare = c.function(1)
	}
	s.sort(1, s.table.Len())
	return nil
}

// sorter implements table.sort. The sort is not stable, so it has to be the same median-of-three
// quicksort as in C Lua for elements that compare equal to end up in the same order. It accesses the
// table by key, because the comparison function may modify it.
type sorter struct {
	call    Call
	table   *Table
	compare *Function // nil for the < operator
}

func (s *sorter) at(i int) Value {
	if i >= 1 && i <= len(s.table.array) {
		return s.table.array[i-1]
	}
	return s.table.Get(float64(i))
}

func (s *sorter) swap(i, j int) {
	a := s.at(i)
	b := s.at(j)
	if array := s.table.array; a != nil && b != nil && min(i, j) >= 1 && max(i, j) <= len(array) {
		array[i-1], array[j-1] = b, a
		return
	}
	s.call.rawSet(s.table, float64(i), b, s.call.inside())
	s.call.rawSet(s.table, float64(j), a, s.call.inside())
}

func (s *sorter) less(a, b Value) bool {
	if s.compare != nil {
		return isTrue(first(s.call.callback(s.compare, a, b)))
	}
	s.call.Work(4)
	return s.call.less(a, b, false, s.call.inside())
}

// order swaps two elements if they are out of order, and reports whether it did.
func (s *sorter) order(i, j int) bool {
	if !s.less(s.at(j), s.at(i)) {
		return false
	}
	s.swap(i, j)
	return true
}

// sort sorts the elements from low to high inclusive. It recurses into the smaller part only, which
// keeps the depth logarithmic.
func (s *sorter) sort(low, high int) {
	for low < high {
		s.order(low, high)
		middle := (low + high) / 2
		if high-low > 1 && !s.order(low, middle) {
			s.order(middle, high)
		}
		if high-low <= 2 {
			return
		}
		if pivot := s.partition(low, middle, high); pivot-low < high-pivot {
			s.sort(low, pivot-1)
			low = pivot + 1
		} else {
			s.sort(pivot+1, high)
			high = pivot - 1
		}
	}
}

// partition splits the elements around the one at middle, and returns its new position.
func (s *sorter) partition(low, middle, high int) int {
	pivot := s.at(middle)
	s.swap(middle, high-1)
	i := low + 1
	j := high - 2
	for {
		for ; s.less(s.at(i), pivot); i++ {
			s.checkOrder(i <= high)
		}
		for ; s.less(pivot, s.at(j)); j-- {
			s.checkOrder(j >= low)
		}
		if j < i {
			s.swap(high-1, i)
			return i
		}
		s.swap(i, j)
		i++
		j--
	}
}

func (s *sorter) checkOrder(inRange bool) {
	if !inRange {
		s.call.Failf("invalid order function for sorting")
	}
}
