package index

import (
	"cmp"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// at returns the n-th version of one node.
func at(n int) version.Version {
	return version.Version{Wall: int64(n), Origin: 7, Counter: uint64(n)}
}

func value(n int) replication.Meta { return replication.Meta{Version: at(n), Size: 1} }

func tombstone(n int) replication.Meta { return replication.Meta{Version: at(n), Deleted: true} }

// filled returns an index of n records, with keys of 9 bytes and 3 origins. The keys are substrings
// of header lines, as when files are read.
func filled(n int) *Index {
	x := New(0, func(key string) string { return key })
	x.FinishLoading()()
	for i := range n {
		line := fmt.Sprintf("snakes1 c90829d3 key=key%06d version=1.0.7.1 length=11 crc32c=6a763a9d", i*7919%n)
		x.Set(Entry{Key: line[21:30], Meta: replication.Meta{Version: versionOf(i)}})
	}
	return x
}

// versionOf returns the version of the i-th record of filled.
func versionOf(i int) version.Version {
	v := at(i + 1)
	v.Dot = version.Dot{Origin: uint64(1 + i%3), Counter: uint64(1 + i/3)}
	return v
}

// TestSnapshotIgnoresLaterChanges holds several snapshots open, taken at different times, while
// records are written, deleted, dropped and written again.
func TestSnapshotIgnoresLaterChanges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		x := New(0, func(key string) string { return key })
		now := map[string]Entry{}
		type open struct {
			*Snapshot
			want map[string]Entry
		}
		var snapshots []open
		counter := 0
		begun := rapid.IntRange(0, 50).Draw(t, "begun")
		ordered := begun + rapid.IntRange(0, 50).Draw(t, "ordered")
		steps := ordered + rapid.IntRange(1, 250).Draw(t, "steps")
		var arrange func()
		for step := range steps {
			if step == begun {
				arrange = x.FinishLoading()
			}
			if step == ordered {
				arrange()
			}
			key := fmt.Sprint("key", rapid.IntRange(0, 20).Draw(t, "key"))
			switch rapid.SampledFrom([]string{"put", "put", "end", "end", "delete", "damage", "remove", "snapshot", "close"}).Draw(t, "step") {
			case "put":
				counter++
				now[key] = Entry{Key: key, Meta: value(counter)}
				x.Set(now[key])
			case "end":
				counter++
				meta := value(counter)
				meta.Ends = rapid.Int64Range(1, 5).Draw(t, "ends")
				now[key] = Entry{Key: key, Meta: meta}
				x.Set(now[key])
			case "delete":
				counter++
				now[key] = Entry{Key: key, Meta: tombstone(counter)}
				x.Set(now[key])
			case "damage":
				if e, ok := now[key]; ok {
					e.Damaged = true
					now[key] = e
					x.Set(e)
				}
			case "remove":
				delete(now, key)
				x.Remove(key)
			case "snapshot":
				if step < ordered {
					continue
				}
				all, graves := maps.Clone(now), maps.Clone(now)
				maps.DeleteFunc(graves, func(_ string, e Entry) bool { return !e.Meta.Deleted })
				snapshots = append(snapshots, open{x.snapshot(&x.byKey, ""), all}, open{x.snapshot(&x.tombstones, ""), graves})
			case "close":
				if len(snapshots) > 0 {
					snapshots[0].Close()
					snapshots = snapshots[1:]
				}
			}
			for _, s := range snapshots {
				checkSnapshot(t, s.Snapshot, s.want)
			}
			if step >= ordered {
				dots := 0
				for _, list := range x.byDot {
					dots += list.len
				}
				if dots != len(now) {
					t.Fatalf("%d dots for %d keys", dots, len(now))
				}
				checkEnds(t, x, now)
				checkLacking(t, x, now, uint64(rapid.IntRange(0, counter).Draw(t, "seen")))
			}
			graves := 0
			for _, e := range now {
				if e.Meta.Deleted {
					graves++
				}
			}
			if x.Len() != len(now) || x.TombstoneCount() != graves {
				t.Fatalf("%d entries, %d of them tombstones, want %d and %d", x.Len(), x.TombstoneCount(), len(now), graves)
			}
		}
		for _, s := range snapshots {
			s.Close()
		}
		if len(x.snapshots) > 0 || len(x.removed) > 0 {
			t.Fatalf("%d snapshots are open after all were closed, and %d cells wait for them", len(x.snapshots), len(x.removed))
		}
		for key, want := range now {
			if got, found := x.Find(key); !found || got != want {
				t.Fatalf("find %s: got %v, %v, want %v", key, got, found, want)
			}
		}
	})
}

func checkSnapshot(t *rapid.T, s *Snapshot, want map[string]Entry) {
	var keys []string
	for e := range s.All() {
		if e != want[e.Key] {
			t.Fatalf("got %v, want %v", e, want[e.Key])
		}
		keys = append(keys, e.Key)
	}
	if !slices.Equal(keys, slices.Sorted(maps.Keys(want))) || s.Len() != len(want) {
		t.Fatalf("got %d keys, %v, want those of %v", s.Len(), keys, want)
	}
}

// checkEnds compares the values that expire by 4 with the model.
func checkEnds(t *rapid.T, x *Index, now map[string]Entry) {
	var want []Entry
	all := 0
	for _, e := range now {
		if e.Meta.Ends != 0 {
			all++
		}
		if e.Meta.Ends != 0 && e.Meta.Ends <= 4 && !e.Damaged {
			want = append(want, e)
		}
	}
	slices.SortFunc(want, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Meta.Ends, b.Meta.Ends), cmp.Compare(a.Key, b.Key))
	})
	if got := slices.Collect(x.Expiring(4)); !slices.Equal(got, want) {
		t.Fatalf("ending: got %v, want %v", got, want)
	}
	if len(x.expiries.times) != all || x.expiries.byTime.len != all {
		t.Fatalf("%d ends, %d in order, want %d", len(x.expiries.times), x.expiries.byTime.len, all)
	}
}

// checkLacking compares the keys that a node lacks with the model. That node has seen every third
// write and the first ones.
func checkLacking(t *rapid.T, x *Index, now map[string]Entry, first uint64) {
	var theirs seen.Set
	var want []string
	for counter := range first {
		theirs.Add(version.Dot{Origin: 7, Counter: counter + 1})
	}
	whole := true
	for key, e := range now {
		switch counter := e.Meta.Version.Counter; {
		case counter%3 == 0:
			theirs.Add(e.Meta.Version.Dot)
		case counter > first && e.Damaged:
			whole = false
		case counter > first:
			want = append(want, key)
		}
	}
	slices.Sort(want)
	if got, complete := x.MissingFrom(&theirs); !slices.Equal(got, want) || complete != whole {
		t.Fatalf("lacking: got %v, complete %v, want %v and %v", got, complete, want, whole)
	}
}

// TestScanThatIsCutShortLeavesNoSnapshot checks that a scan closes its snapshot, for which every
// write would have to save entries.
func TestScanThatIsCutShortLeavesNoSnapshot(t *testing.T) {
	x := filled(1000)
	for want := range x.Scan("key000500") {
		x.Set(Entry{Key: want.Key, Meta: value(5000)})
		break
	}
	if len(x.snapshots) > 0 {
		t.Errorf("%d snapshots are open", len(x.snapshots))
	}
}

// TestRemoveCopiesNoCellsForSnapshots checks that removing a key copies nothing: a removed cell
// does not change any more.
func TestRemoveCopiesNoCellsForSnapshots(t *testing.T) {
	x := filled(0)
	const n = 1000
	for i := range n {
		key := fmt.Sprintf("key%04d", i)
		x.Set(Entry{Key: key, Meta: tombstone(i + 1)})
	}
	s := x.snapshot(&x.tombstones, "")
	defer s.Close()
	yielded := 0
	for e := range s.All() {
		if want := tombstone(yielded + 1); e.Key != fmt.Sprintf("key%04d", yielded) || e.Meta != want {
			t.Fatalf("got %v as number %d, want %v", e, yielded, want)
		}
		yielded++
		x.Remove(e.Key)
		x.Set(Entry{Key: e.Key, Meta: value(n + yielded)})
	}
	if yielded != n || len(s.oldEntries) > 0 {
		t.Errorf("got %d tombstones and %d copies of cells, want %d and none", yielded, len(s.oldEntries), n)
	}
}

// TestIndexReusesTheCellsOfRemovedKeys checks that the space of removed keys is reused, once no
// open snapshot needs it.
func TestIndexReusesTheCellsOfRemovedKeys(t *testing.T) {
	x := filled(1000)
	turn := func(from int) {
		for i := from; i < from+1000; i++ {
			x.Remove(fmt.Sprintf("key%06d", i))
			x.Set(Entry{Key: fmt.Sprintf("key%06d", i+1000), Meta: value(5000 + i)})
		}
	}
	turn(0)
	before := x.cells.next
	turn(1000)
	if x.cells.next > before {
		t.Errorf("cells take %d units after as many were removed as came, and %d before", x.cells.next, before)
	}
	s, _ := x.Snapshot()
	turn(2000)
	for e := range s.All() {
		if e.Key < "key002000" || "key003000" <= e.Key {
			t.Fatalf("a snapshot of other keys has %s", e.Key)
		}
	}
	s.Close()
	before = x.cells.next
	if turn(3000); x.cells.next > before {
		t.Errorf("cells take %d units after a snapshot was closed, and %d before", x.cells.next, before)
	}
}

// The same must hold in the loading phase. A journal may add and remove more keys over time than
// the index has space for.
func TestIndexReusesCellsWhileLoading(t *testing.T) {
	x := New(0, func(key string) string { return key })
	x.Set(Entry{Key: "key0000", Meta: value(1)})
	before := x.FreeBytes()
	for i := range 1000 {
		x.Remove(fmt.Sprintf("key%04d", i))
		x.Set(Entry{Key: fmt.Sprintf("key%04d", i+1), Meta: value(i + 2)})
	}
	if x.FreeBytes() < before {
		t.Errorf("keys that came and went took %d bytes, want none", before-x.FreeBytes())
	}
	x.FinishLoading()()
	if got, want := slices.Collect(x.Scan("")), []Entry{{Key: "key1000", Meta: value(1001)}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestIndexStaysSmall measures the heap that the index takes besides the bytes of the keys.
func TestIndexStaysSmall(t *testing.T) {
	const keys, limit = 50_000, 90
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	before := heap()
	x := filled(keys)
	perKey := (heap()-before)/keys - 9
	t.Logf("%d bytes a key", perKey)
	if live, _ := x.Totals(); live != keys || perKey > limit {
		t.Errorf("got %d keys and %d bytes for each, want %d and at most %d", live, perKey, keys, limit)
	}
}

func TestSetConsumesFreeBytesAndPanicsWithoutThem(t *testing.T) {
	x := filled(1000)
	before := x.FreeBytes()
	if x.Set(Entry{Key: "foo", Meta: value(5000)}); x.FreeBytes() != before-int64(unitsFor(3)*unit) {
		t.Errorf("a key took %d bytes, want %d", before-x.FreeBytes(), unitsFor(3)*unit)
	}
	x.cells.next = lastSlab + 1
	defer func() {
		if recover() == nil || x.FreeBytes() > 0 {
			t.Errorf("there is room for %d bytes behind the last cell, want none", x.FreeBytes())
		}
	}()
	x.Set(Entry{Key: "bar", Meta: value(5001)})
}

// TestCellFitsIntoACacheLine checks the size of a cell for common keys. It is most of the memory
// that a key takes.
func TestCellFitsIntoACacheLine(t *testing.T) {
	if got := unitsFor(17) * unit; got != 64 {
		t.Errorf("got %d bytes for a key of 17, want 64", got)
	}
}
