package keyspace

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/replication"
)

// deletedFirst is a store whose first key is deleted before its name can be read. It always samples that key.
type deletedFirst struct{ *sortedKeys }

func (s deletedFirst) RandomKey(string) (string, bool) { return s.keys[0], true }
func (s deletedFirst) Usage(string) disk.Usage         { return disk.Usage{Keys: int64(len(s.keys))} }
func (s deletedFirst) Note(_, _ string)                {}

func (s deletedFirst) Name(key string) (string, error) {
	if key == s.keys[0] {
		return "", replication.ErrNotFound
	}
	return key, nil
}

func TestKeysThatAreDeletedBeforeTheirNameIsReadAreSkipped(t *testing.T) {
	for _, count := range []int{2, 2 * replication.MaxSpan} {
		t.Run(fmt.Sprint(count, " keys"), func(t *testing.T) {
			s := deletedFirst{newSortedKeys(count)}
			k := &Keyspace{Coordinator: s, Store: s}
			d := k.Database(0, replication.LevelDefault).WithLongNames(s)
			if name, err := d.RandomKey(); err != nil || "0/"+string(name) <= s.keys[0] {
				t.Errorf("RandomKey: got %q, %v, want one of the other keys", name, err)
			}
			_, names, err := d.Scan(0, nil, 2)
			if err != nil || len(names) != 1 || "0/"+string(names[0]) != s.keys[1] {
				t.Errorf("Scan: got %q, %v, want only %s", names, err, s.keys[1])
			}
		})
	}
}

// paddedNames gives each key a name of the maximum length.
type paddedNames struct{}

func (paddedNames) Note(_, _ string) {}

func (paddedNames) Name(key string) (string, error) {
	return key + strings.Repeat(" ", MaxName-len(key)), nil
}

func TestKeysLimitsTheBytesOfAPage(t *testing.T) {
	s := newSortedKeys(100)
	d := (&Keyspace{Coordinator: s, Store: s}).Database(0, replication.LevelDefault).WithLongNames(paddedNames{})
	var keys []string
	for names, err := range d.Keys(nil) {
		size := 0
		for _, name := range names {
			size += cap(name)
			keys = append(keys, "0/"+strings.TrimSpace(string(name)))
		}
		if err != nil || size > replication.MaxSpan*NameBytes+MaxName {
			t.Fatalf("got a page of %d bytes, and %v", size, err)
		}
	}
	if !slices.Equal(keys, s.keys) {
		t.Errorf("got %q, want each key once", keys)
	}
}
