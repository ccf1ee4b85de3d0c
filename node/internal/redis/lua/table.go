package lua

import "math"

// Table is a Lua table. The zero value is an empty table. Iteration visits the keys 1, 2, 3 and so
// on first, and then all other keys in insertion order.
type Table struct {
	// array holds the values of the keys 1 to len(array). Its last element is never nil.
	array []Value
	// entries holds all other keys. A deleted key keeps its entry, with a nil value, so that an
	// iteration can continue from it. deleted counts those entries.
	entries []entry
	deleted int
	// index maps a key to its position in entries. It is nil for up to maxUnindexed entries.
	index  map[Value]int
	meta   *Table
	frozen bool
}

type entry struct{ key, value Value }

// maxUnindexed is the number of entries up to which a linear search is cheaper than a map.
const maxUnindexed = 8

// NewTable returns a table with the keys 1, 2, 3 and so on. It takes ownership of the slice.
func NewTable(elements ...Value) *Table {
	t := &Table{array: elements}
	t.trim()
	return t
}

// Freeze makes the table read-only for scripts.
func (t *Table) Freeze() { t.frozen = true }

// Len returns the length of the table, as the # operator does.
func (t *Table) Len() int { return len(t.array) }

// trim removes trailing nil values from the array.
func (t *Table) trim() {
	n := len(t.array)
	for n > 0 && t.array[n-1] == nil {
		n--
	}
	t.array = t.array[:n]
}

// notArrayKey is the arrayIndex of a key that is not a positive integer.
const notArrayKey = math.MaxInt

// arrayIndex returns the position that a key would have in the array.
func arrayIndex(key Value) int {
	if n, ok := key.(float64); ok && n >= 1 && n <= math.MaxInt32 && n == math.Trunc(n) {
		return int(n) - 1
	}
	return notArrayKey
}

// find returns the position of a key in entries.
func (t *Table) find(key Value) (int, bool) {
	if t.index != nil {
		i, ok := t.index[key]
		return i, ok
	}
	for i := range t.entries {
		if t.entries[i].key == key {
			return i, true
		}
	}
	return 0, false
}

// Get returns the value of a key, or nil.
func (t *Table) Get(key Value) Value {
	if i := arrayIndex(key); i < len(t.array) {
		return t.array[i]
	}
	if i, ok := t.find(key); ok {
		return t.entries[i].value
	}
	return nil
}

// Set stores a value, or deletes the key if the value is nil. The key must not be nil or NaN. Set
// returns the approximate number of bytes by which the table has grown.
func (t *Table) Set(key, value Value) (grown int) {
	switch i := arrayIndex(key); {
	case i < len(t.array):
		t.array[i] = value
		t.trim()
		return 0
	case i == len(t.array) && value != nil:
		t.takeEntry(key)
		t.array = append(t.array, value)
		t.extendArray()
		return valueBytes
	}
	return t.setEntry(key, value)
}

// setList stores items under the keys 1, 2, 3 and so on. It takes ownership of the slice.
func (t *Table) setList(items []Value) {
	for i := 0; i < len(items) && len(t.entries) > 0; i++ {
		t.takeEntry(float64(i + 1))
	}
	if len(items) < len(t.array) {
		copy(t.array, items)
	} else {
		t.array = items
	}
	t.extendArray()
	t.trim()
}

// extendArray moves the keys that directly follow the array from entries into the array.
func (t *Table) extendArray() {
	for len(t.entries) > t.deleted {
		value := t.takeEntry(float64(len(t.array) + 1))
		if value == nil {
			return
		}
		t.array = append(t.array, value)
	}
}

// takeEntry removes a key from entries and returns its value. Unlike a deleted key, the key can no
// longer be found there, so an iteration cannot resume from its old position.
func (t *Table) takeEntry(key Value) Value {
	i, ok := t.find(key)
	if !ok {
		return nil
	}
	value := t.entries[i].value
	if value != nil {
		t.deleted++
	}
	t.entries[i] = entry{}
	delete(t.index, key)
	return value
}

func (t *Table) setEntry(key, value Value) (grown int) {
	if i, ok := t.find(key); ok {
		if before := t.entries[i].value; before == nil && value != nil {
			t.deleted--
		} else if before != nil && value == nil {
			t.deleted++
		}
		t.entries[i].value = value
		return 0
	}
	if value == nil {
		return 0
	}
	t.entries = append(t.entries, entry{key, value})
	if t.index != nil {
		t.index[key] = len(t.entries) - 1
	} else if len(t.entries) > maxUnindexed {
		t.index = make(map[Value]int, len(t.entries))
		for i, e := range t.entries {
			t.index[e.key] = i
		}
	}
	return entryBytes
}

// compact drops the deleted entries of t once they are the majority. It may only be called after a
// new key was added, which Lua does not allow during an iteration.
func (m *Machine) compact(t *Table) {
	if t.deleted <= maxUnindexed || t.deleted <= len(t.entries)/2 {
		return
	}
	entries := t.entries
	t.entries = nil
	t.index = nil
	t.deleted = 0
	for _, e := range entries {
		m.Work(4)
		if e.value != nil {
			m.chargeScan(e.key)
			t.setEntry(e.key, e.value)
		}
	}
}

// Next returns the key of t that follows key, and its value. It returns the first key for nil, and a
// nil key after the last. ok is false if key was never in the table. Values may be changed or
// deleted during an iteration.
func (m *Machine) Next(t *Table, key Value) (next, value Value, ok bool) {
	i := 0
	start := 0
	if key != nil {
		m.chargeScan(key)
		if i = arrayIndex(key); i < len(t.array) {
			i++
		} else if at, found := t.find(key); found {
			start = at + 1
		} else if i >= cap(t.array) { // A smaller key may have been trimmed during the iteration.
			return nil, nil, false
		}
	}
	for ; i < len(t.array); i++ {
		if m.Work(1); t.array[i] != nil {
			return float64(i + 1), t.array[i], true
		}
	}
	for _, e := range t.entries[start:] {
		if m.Work(1); e.value != nil {
			return e.key, e.value, true
		}
	}
	return nil, nil, true
}
