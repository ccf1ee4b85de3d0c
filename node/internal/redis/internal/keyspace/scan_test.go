package keyspace

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/replication"
)

// sortedKeys is a store and a coordinator that count the records that they return.
type sortedKeys struct {
	Store
	keys             []string
	searched, listed int
}

func newSortedKeys(n int) *sortedKeys {
	s := new(sortedKeys)
	for i := range n {
		s.keys = append(s.keys, fmt.Sprintf("0/key:%05d", i))
	}
	return s
}

func (s *sortedKeys) read(span replication.Span) (found replication.RangeResult) {
	first, _ := slices.BinarySearch(s.keys, max(span.After+"\x00", span.Prefix))
	for _, key := range s.keys[first:] {
		if !strings.HasPrefix(key, span.Prefix) {
			break
		}
		if found.More = len(found.Entries) == span.Limit; found.More {
			break
		}
		found.Entries = append(found.Entries, replication.Entry{Key: key})
	}
	return found
}

func (s *sortedKeys) Range(span replication.Span) (replication.RangeResult, error) {
	found := s.read(span)
	s.searched += len(found.Entries)
	return found, nil
}

func (s *sortedKeys) List(_ context.Context, span replication.Span, _ replication.Level) (replication.Listing, replication.Receipt, error) {
	found := s.read(span)
	s.listed += len(found.Entries)
	listing := replication.Listing{Keys: found.Entries}
	if found.More {
		listing.Next = found.Entries[len(found.Entries)-1].Key
	}
	return listing, replication.Receipt{}, span.Valid()
}

func (s *sortedKeys) newNode() *Database {
	return (&Keyspace{Coordinator: s, Store: s}).Database(0, replication.LevelDefault)
}

func TestScanListsEachKeyOnce(t *testing.T) {
	for _, c := range []struct {
		pattern                 string
		matches, maxCalls, page int
	}{
		{pattern: "key:*", matches: 5000, maxCalls: 500, page: 10},
		{pattern: "*7", matches: 500, maxCalls: 50, page: 10},
		{pattern: "*none", maxCalls: 5},
	} {
		s := newSortedKeys(5000)
		node, matches, calls := s.newNode(), 0, 0
		for cursor := uint64(0); calls == 0 || cursor != 0; calls++ {
			next, names, err := node.Scan(cursor, []byte(c.pattern), 10)
			if err != nil || len(names) != c.page {
				t.Fatalf("%s: got %d names and error %v, want %d", c.pattern, len(names), err, c.page)
			}
			cursor, matches = next, matches+len(names)
		}
		if matches != c.matches || calls > c.maxCalls || s.listed != len(s.keys) {
			t.Errorf("%+v: %d calls listed %d keys and returned %d", c, calls, s.listed, matches)
		}
	}
}

func TestScansThatAlternateBetweenNodesTakeLinearTime(t *testing.T) {
	const keys, scans, page = 10_000, 3, 50
	s := newSortedKeys(keys)
	nodes := []*Database{s.newNode(), s.newNode(), s.newNode()}
	var cursors [scans]uint64
	var returned [scans]int
	for step := range keys/page + scans*40 {
		for i := range scans {
			if step < i*40 || returned[i] > 0 && cursors[i] == 0 { // the scans start at different times
				continue
			}
			next, names, err := nodes[step%len(nodes)].Scan(cursors[i], nil, page)
			if err != nil {
				t.Fatal(err)
			}
			cursors[i], returned[i] = next, returned[i]+len(names)
		}
	}
	if returned != [scans]int{keys, keys, keys} {
		t.Errorf("the scans returned %v keys, want %d each", returned, keys)
	}
	// Searching from the first key would read 100 times the keys for each scan.
	if limit := 12 * keys * scans; s.searched > limit {
		t.Errorf("resolving the cursors read %d records, want at most %d", s.searched, limit)
	}
}

func TestAScanWithAnUnknownCursorRestartsAfterOnePass(t *testing.T) {
	s := newSortedKeys(5000)
	node := s.newNode()
	for i := 0; i < len(s.keys); i += 500 {
		node.cursors.add(position{after: s.keys[i]})
	}
	_, names, err := node.Scan(12345, nil, 1)
	if err != nil || len(names) != 1 || "0/"+string(names[0]) != s.keys[0] || s.searched > 2*len(s.keys) {
		t.Errorf("got %q and error %v after reading %d records, want the first key", names, err, s.searched)
	}
}
