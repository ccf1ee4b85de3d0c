package disk

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/protocol7/snakes/replication"
)

// The store opens with all records that are in files or in complete frames. It reports a possible
// loss until that is accepted.
func TestUnreadableSectorOfTheJournalIsSurvived(t *testing.T) {
	for _, sector := range []int64{0, 1, 2, 10} { // the last one was never written to
		synctest.Test(t, func(t *testing.T) {
			files, s := openNew(t)
			const filed, all = 10, 100
			for i := range all {
				apply(t, s, put(fmt.Sprint("key", i), i+1, "value"))
				if i == filed-1 {
					must(t, s.flushRound())
				}
			}
			e, _ := s.index.Find("key0")
			files = files.kill()
			files.bad.name = fmt.Sprintf("%s/%016x", journalDir, e.At.Segment)
			files.bad.from, files.bad.to = sector<<12, (sector+1)<<12
			var loss Loss
			for n := range 3 {
				s = mustOpen(t, Config{fs: files})
				for i := range filed {
					checkValue(t, s, fmt.Sprintf("without sector %d", sector), fmt.Sprint("key", i), "value")
				}
				least := all - 4096/100
				switch sector {
				case 0:
					least = filed // without the header, its frames look like those of an earlier use
				case 10:
					least = all
				}
				if got := s.Len(); got < least+n || got == all+n != (sector == 10) {
					t.Errorf("without sector %d: time %d: got %d of %d records, want %d at least", sector, n, got, all, least)
				}
				if got := s.Loss(); (got.ID == "") != (sector == 10) || n > 0 && got.ID != loss.ID || got.Accepted != (n == 2 && got.ID != "") {
					t.Errorf("without sector %d: got %+v, before %+v", sector, got, loss)
				}
				loss = s.Loss()
				apply(t, s, put(fmt.Sprint("new", n), 1000+n, "value"))
				if n == 1 {
					must(t, s.AcceptLoss())
					checkpointAll(t, s) // after which the segment is removed
					must(t, s.Close())
					continue
				}
				files = files.kill()
			}
		})
	}
}

// Deleted keys must not come back, and keys that were rewritten later must not be removed.
func TestFilesReplaceOnlyOlderRecordsOfADamagedJournal(t *testing.T) {
	for _, isDropped := range []bool{false, true} {
		files, s := openNew(t)
		apply(t, s, put("deleted", 1, "old"), put("again", 2, "old"))
		must(t, s.flush())
		apply(t, s, tombstone("deleted", 3), tombstone("again", 4))
		if isDropped {
			drop(t, s, "deleted", 3, true)
			drop(t, s, "again", 4, true)
			must(t, s.logDrops())
		}
		apply(t, s, put("again", 5, "new"))
		e, _ := s.index.Find("again")
		apply(t, s, put("other", 6, "after the damage"))
		must(t, s.flushKeys([]string{"again"}, e.At.Segment))
		files = files.kill()
		segment, _, _ := files.find(fmt.Sprintf("%s/%016x", journalDir, e.At.Segment))
		segment.data[e.At.Offset+20] ^= 1
		s = mustOpen(t, Config{fs: files})
		for _, when := range []string{"opened", "flushed"} {
			checkValue(t, s, when, "again", "new")
			if m, err := s.Lookup("deleted"); s.Len() != 2 || !m.Deleted && !errors.Is(err, replication.ErrNotFound) {
				t.Errorf("%s, dropped %v: got %+v, %v for the deleted key, and %d keys, want 2", when, isDropped, m, err, s.Len())
			}
			must(t, s.flush())
		}
	}
}

// They are treated like corrupt promises.
func TestUnreadablePromisesHoldForAllKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, s := openNew(t)
		if _, err := s.Promise("foo", at(5)); err != nil {
			t.Fatal(err)
		}
		files = files.kill()
		files.bad.name, files.bad.to = promisesDir+"/0000000000000001", 4096
		s = mustOpen(t, Config{fs: files})
		var fenced *replication.FencedError
		if out := s.Apply([]replication.Record{put("foo", 4, "value")}); !errors.As(out[0].Err, &fenced) {
			t.Errorf("got %v, want that it is fenced", out[0].Err)
		}
		if s.Loss().ID != "" {
			t.Errorf("got %+v, though no record was there", s.Loss())
		}
	})
}
