package disk

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

const headKey = replication.HeadPrefix + "9"

func writeBack(key string, n int, value string) replication.Record {
	r := put(key, n, value)
	r.Version.Timestamp = version.WriteBackAt(r.Version.Wall, version.ByClient)
	return r
}

func TestRecordOfADatabaseNeedsFormat4(t *testing.T) {
	for _, r := range []replication.Record{put(headKey, 1, "head"), writeBack("9/a", 1, "value")} {
		files, s := openNew(t)
		apply(t, s, r)
		for seed := range uint64(10) {
			wantFormat(t, files.clone().cut(seed), databaseFormat)
		}
		must(t, s.Close())
		wantFormat(t, files, databaseFormat)

		s = mustOpen(t, Config{fs: files})
		if got := s.HasAtomicDatabase(); got != (r.Key == headKey) {
			t.Errorf("with %s: HasAtomicDatabase returned %t", r.Key, got)
		}
		must(t, s.markRenewals())
		wantFormat(t, files, databaseFormat)
		deleted := writeBack(r.Key, 2, "")
		deleted = replication.Record{Key: r.Key, Version: deleted.Version, Deleted: true}
		apply(t, s, deleted)
		if s.HasAtomicDatabase() {
			t.Error("a tombstone counts as an atomic database")
		}
		must(t, s.Close())
		wantFormat(t, files, databaseFormat)
	}
}

func TestDatabaseZeroNeedsFormat5(t *testing.T) {
	for _, r := range []replication.Record{put(replication.ZeroHeadKey, 1, "head"), writeBack("0/a", 1, "value")} {
		files, s := openNew(t)
		apply(t, s, put(headKey, 1, "head"))
		apply(t, s, put("0/ordinary", 1, "value"))
		apply(t, s, put("unnumbered", 1, "value"))
		wantFormat(t, files, databaseFormat)
		apply(t, s, r)
		for seed := range uint64(10) {
			wantFormat(t, files.clone().cut(seed), zeroFormat)
		}
		must(t, s.Close())

		s = mustOpen(t, Config{fs: files})
		must(t, s.markRenewals())
		wantFormat(t, files, zeroFormat)
	}
}

func TestHeadIsNotLoggedBeforeFormat4(t *testing.T) {
	files := newMemFS()
	s := mustOpen(t, Config{fs: files, noGoroutines: true})
	files.killBefore(func(at step) bool { return at.name == formatFile })
	if s.Apply([]replication.Record{put(headKey, 1, "head")})[0].Err == nil {
		t.Error("the head was acknowledged")
	}
	if _, err := mustOpen(t, Config{fs: files.kill()}).Lookup(headKey); !errors.Is(err, replication.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

func TestPagesCountAsBytesOfTheirKey(t *testing.T) {
	_, s := openNew(t)
	const page = replication.PagePrefix + "9/jobs~1.0"
	apply(t, s, writeBack(page, 1, "page"), writeBack("9/jobs", 2, "root"), put(headKey, 3, "head"))
	both := Usage{Keys: 1, Bytes: 8 << 10}
	for prefix, want := range map[string]Usage{"": both, "9": both, "9/": both, "9/j": both, "9/k": {}, "-": {}} {
		if got := s.Usage(prefix); got != want {
			t.Errorf("usage of %q: got %+v, want %+v", prefix, got, want)
		}
	}
	if got := s.Databases(); len(got) != 1 || got[9] != both {
		t.Errorf("got the databases %+v", got)
	}
	if key, _ := s.RandomKey(""); key != "9/jobs" {
		t.Errorf("got the random key %q", key)
	}
	apply(t, s, replication.Record{Key: page, Version: writeBack(page, 4, "").Version, Deleted: true})
	for prefix, want := range map[string]int64{"": 1, "9/": 1, "8/": 0} {
		if got, _ := s.TombstoneMemory(prefix); got != want {
			t.Errorf("tombstones of %q: got %d, want %d", prefix, got, want)
		}
	}
}

func TestWriteBacksLeaveHeadroomForHeadsAndRenewals(t *testing.T) {
	const segment = 1 << 20
	space := Space{}
	query := func() (Space, error) { return space, nil }
	s := mustOpen(t, Config{fs: newMemFS(), segmentBytes: segment, querySpace: query, noGoroutines: true})
	value := strings.Repeat("v", 10<<10)
	apply(t, s, put("session", 1, value))
	space = Space{Free: 2*segment - 1, Size: 1 << 40}
	n := 2
	for ; ; n++ {
		s.freeSpace.invalidate()
		r := writeBack(fmt.Sprint("9/", n), n, value)
		err := s.Apply([]replication.Record{r})[0].Err
		if errors.Is(err, replication.ErrDiskFull) {
			break
		}
		must(t, err)
		space.Free -= uint64(FileBytes(r.Key, int64(len(value))))
	}
	if n == 2 {
		t.Fatal("no write-back could use the headroom")
	}
	apply(t, s, put(headKey, n+1, value+value), put("session", n+2, value), writeBack("9/2", n+3, value))
}
