package index

import (
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"
)

// TestTableMatchesAMap compares a table with a Go map. It uses a few parts, which grow
// and shrink several times.
func TestTableMatchesAMap(t *testing.T) {
	seed := newTable(nil).seed
	var keys []string
	for i := 0; len(keys) < 2000; i++ {
		if key := strconv.Itoa(i); maphash.String(seed, key)%partCount < 8 {
			keys = append(keys, key)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		table := newTable(new(slabs))
		table.seed = seed
		if rapid.Bool().Draw(t, "reserved") {
			table.reserve(3 * partCount)
		}
		want := map[string]cellRef{}
		if rapid.Bool().Draw(t, "filled") {
			for _, key := range keys[:len(keys)/2] {
				want[key] = table.cells.allocate(key)
				table.add(want[key])
			}
		}
		key := rapid.SampledFrom(keys)
		for range rapid.IntRange(0, 4000).Draw(t, "steps") {
			key := key.Draw(t, "key")
			switch c := table.find(key); {
			case c != want[key]:
				t.Fatalf("find %s: got %v, want %v", key, c, want[key])
			case c == 0:
				want[key] = table.cells.allocate(key)
				table.add(want[key])
			default:
				table.remove(c)
				delete(want, key)
			}
		}
		checkTable(t, table, want)
		for key, c := range maps.Clone(want) {
			table.remove(c)
			if delete(want, key); len(want)%16 == 0 {
				checkTable(t, table, want)
			}
		}
	})
}

// Parts must shrink, and at no size may every addition and removal move the cells.
func TestTableShrinksWithoutThrashing(t *testing.T) {
	const n = 100_000
	table := newTable(new(slabs))
	cells := make([]cellRef, n)
	for i := range cells {
		cells[i] = table.cells.allocate(strconv.Itoa(i))
		table.add(cells[i])
	}
	extra := make([]cellRef, 50)
	for i := range extra {
		extra[i] = table.cells.allocate(fmt.Sprint("extra", i))
	}
	for i, c := range cells {
		table.remove(c)
		if i%500 > 0 {
			continue
		}
		for _, c := range extra {
			p, _, _ := table.hashCell(c)
			table.add(c)
			table.remove(c)
			table.add(c)
			with := len(p.cells)
			table.remove(c)
			if without := len(p.cells); with != without {
				t.Fatalf("a part of %d cells has room for %d of them, and for %d with one more", p.used, without, with)
			}
		}
	}
	room := 0
	for i := range table.parts {
		room += len(table.parts[i].cells)
	}
	if limit := 64 * partCount; room > limit {
		t.Errorf("empty, it has room for %d cells, want at most %d", room, limit)
	}
}

// The test puts all cells into one part, where most of them are displaced from their home slot.
func TestTableFindsDisplacedCellsAfterARemoval(t *testing.T) {
	table := newTable(new(slabs))
	first, _, _ := table.hashKey("0")
	want := map[string]cellRef{}
	for i := 0; len(want) < 300; i++ {
		key := strconv.Itoa(i)
		if p, _, _ := table.hashKey(key); p == first {
			want[key] = table.cells.allocate(key)
			table.add(want[key])
		}
	}
	for _, key := range slices.Collect(maps.Keys(want)) {
		table.remove(want[key])
		delete(want, key)
		if c := table.find(key); c != 0 {
			t.Fatalf("find %s, which was removed: got %v", key, c)
		}
		checkTable(t, table, want)
	}
}

func checkTable(t interface{ Fatalf(string, ...any) }, table *hashTable, want map[string]cellRef) {
	for key, c := range want {
		if got := table.find(key); got != c {
			t.Fatalf("find %s: got %v, want %v", key, got, c)
		}
	}
	used := 0
	for i := range table.parts {
		used += table.parts[i].used
	}
	if used != len(want) {
		t.Fatalf("got %d cells, want %d", used, len(want))
	}
}
