package storesuite

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"math"
	"strings"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
)

func testValues(t *testing.T, s replication.Store) {
	every := make([]byte, 256)
	for i := range every {
		every[i] = byte(i)
	}
	long := bytes.Repeat(every, 4097) // a bit more than 1 MiB
	var batch []replication.Record
	for _, value := range [][]byte{nil, {}, {0}, []byte("\n"), []byte("\r\n\n"), every, long} {
		for _, contentType := range []string{"", "text/plain; charset=utf-8", "a \"quoted\"\ttype\n\x00\xff and ü"} {
			n := len(batch) + 1
			key := fmt.Sprint("key", n)
			record := replication.Record{Key: key, Version: at(n), ContentType: contentType, Value: value}
			batch = append(batch, record)
		}
	}
	applyToBoth(t, s, batch)
}

// applyToBoth applies records to the store and to a storetest.Memory, and compares their contents.
func applyToBoth(t *testing.T, s replication.Store, batch []replication.Record) {
	model := new(storetest.Memory)
	apply(t, model, batch...)
	apply(t, s, batch...)
	wantSame(t, model, s, "with all records")
}

func testKeys(t *testing.T, s replication.Store) {
	keys := []string{
		"foo", "Foo", "FOO", "fOO", "0", "00", "con", "CON", "nul", "NUL", "aux", "prn", "com1", "COM1", "lpt9",
		"metrics", "health", strings.Repeat("a", 255), strings.Repeat("A", 255), strings.Repeat("A", 254) + "a",
		strings.Repeat("a", 254) + "b", strings.Repeat("x", 254), strings.Repeat("Zz9", 85),
		"my-key", "my_key", "My-key", "user:1", "user/1", "user/1/name", "user", "a.", "a", ".a", "con.txt",
		"50%25", "%C3%A4", "%FF", "-/own", "-a", "--",
		strings.Repeat("a/", 127) + "b", strings.Repeat("a/", 127) + "c", strings.Repeat("%20", 85),
	}
	var batch []replication.Record
	for i, key := range keys {
		batch = append(batch, put(key, i+1, "value of "+key))
	}
	applyToBoth(t, s, batch)
}

func testBadKeys(t *testing.T, s replication.Store) {
	keys := []string{
		"", "..", "a/../b", "a/./b", "a//b", "/a", "a/", "-", "-/", "ä", "a\x00", "a b", "a+b",
		"%c3%a4", "%41", "%2F", "%", "a%2", strings.Repeat("a", 256),
	}
	for i, key := range keys {
		good := put("good", i+1, "v")
		got := s.Apply([]replication.Record{put(key, 99, "v"), good})
		if len(got) != 2 || !errors.Is(got[0].Err, replication.ErrBadKey) ||
			got[1].Err != nil || got[1].Current != good.Meta() {
			t.Errorf("key %.20q and a good one: got %v, want ErrBadKey and %v", key, got, good.Meta())
		}
	}
	if s.Seen().Has(at(99).Dot) {
		t.Error("the dot of a refused record is seen")
	}
}

// testOwnership checks that the store and its caller share no mutable data.
func testOwnership(t *testing.T, s replication.Store) {
	given := put("a", 1, "value")
	apply(t, s, given)
	copy(given.Value, "XXXXX")
	got, err := s.Get("a")
	_ = append(got.Value, "more"...)
	apply(t, s, put("a", 2, "VALUE"))
	if string(got.Value) != "value" || err != nil {
		t.Errorf("a value that was returned is %q after the key was written again, %v", got.Value, err)
	}
	wantRecord(t, s, put("a", 2, "VALUE"))

	before := s.Seen()
	dots := seen.Of(at(5).Dot)
	if err := s.Unite(dots); err != nil || before.Has(at(5).Dot) || !dots.Equal(seen.Of(at(5).Dot)) {
		t.Errorf("unite: got %v, and then %v was seen before, united with %v", err, before, dots)
	}
	before.Add(at(9).Dot)
	dots.Add(at(9).Dot)
	if s.Seen().Has(at(9).Dot) {
		t.Error("the store shares its seen set")
	}
}

// testIterators modifies the store from the body of each iterator's loop, and stops the loop early.
func testIterators(t *testing.T, s replication.Store) {
	const keys = 700
	batch := make([]replication.Record, keys)
	for i := range batch {
		batch[i] = put(fmt.Sprintf("k%03d", i), i+1, "old")
		batch[i].Ends = int64(i % 100)
	}
	apply(t, s, batch...)
	last := ""
	for key, meta := range firstOf(s.Scan(""), 20) {
		if key <= last {
			t.Errorf("scan: %s comes after %s", key, last)
		}
		last = key
		apply(t, s, put(key, int(meta.Version.Counter)+keys, "new"))
	}
	for key, meta := range firstOf(s.ScanExpiring(math.MaxInt64), 300) {
		apply(t, s, tombstone(key, int(meta.Version.Counter)+keys))
	}
	for key, v := range firstOf(s.Tombstones(), 100) {
		if dropped, err := s.Drop(key, v); !dropped || err != nil {
			t.Errorf("drop %s: got %v, %v", key, dropped, err)
		}
	}
	live := s.Len()
	deleted := s.TombstoneCount()
	if live != keys-300 || deleted != 200 {
		t.Errorf("got %d keys and %d tombstones, want %d and 200", live, deleted, keys-300)
	}
}

// firstOf yields the first n pairs of all.
func firstOf[V any](all iter.Seq2[string, V], n int) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for key, value := range all {
			n--
			if !yield(key, value) || n == 0 {
				return
			}
		}
	}
}
