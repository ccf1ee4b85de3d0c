package engine

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// An entry that is wrongly marked as stored would leave the head without a write-back (A3).
func TestAnEntryIsMarkedAsStoredOnlyForItsOwnWriteBack(t *testing.T) {
	headOf := func(stamps map[string]int64) *head.Head {
		h := &head.Head{Entries: make(map[string]*head.Entry)}
		for key, stamp := range stamps {
			h.Entries[key] = &head.Entry{Stamp: stamp}
		}
		return h
	}
	w := newWriteBacks(1, nil, nil, nil)
	want := func(h *head.Head, stored ...string) {
		t.Helper()
		for key, e := range h.Entries {
			if e.IsStored != slices.Contains(stored, key) {
				t.Errorf("%s is marked as stored: %t", key, e.IsStored)
			}
		}
		if w.stored != len(stored) {
			t.Errorf("%d entries count as stored, want %d", w.stored, len(stored))
		}
	}
	first := headOf(map[string]int64{"kept": 1, "replaced": 2, "dropped": 3, "outdated": 5, "pending": 6})
	w.noteHead(first, context.Background())
	written := func(key string, stamp int64) record { return (&head.Entry{Stamp: stamp}).Record(key) }
	w.noteStored([]record{
		written("kept", 1), written("kept", 1), written("replaced", 2), written("dropped", 3),
		written("outdated", 4), written("unknown", 1),
	})
	want(first, "kept", "replaced", "dropped")

	decoded := headOf(map[string]int64{"kept": 1, "replaced": 7, "pending": 6, "new": 8})
	w.markStored(decoded)
	w.noteHead(decoded, context.Background())
	want(decoded, "kept")
}

func TestOnlyAnIsolatedCommitIsWrittenBackImmediately(t *testing.T) {
	const ms = time.Millisecond
	for name, row := range map[string]struct {
		pauses []time.Duration // before each commit
		took   time.Duration   // of each commit
		want   []bool
	}{
		"isolated commits":  {[]time.Duration{0, 25 * ms, time.Hour}, ms, []bool{true, true, true}},
		"a steady load":     {[]time.Duration{0, ms, ms, 100 * ms, ms}, ms, []bool{true, false, false, false, false}},
		"slow syncs":        {[]time.Duration{0, 0, 0}, 2 * time.Second, []bool{true, false, false}},
		"pairs of commands": {[]time.Duration{0, 0, 900 * ms, 0, 900 * ms}, ms, []bool{true, false, false, false, false}},
		"after a load":      {[]time.Duration{0, 0, time.Second}, ms, []bool{true, false, true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWriteBacks(1, nil, nil, nil)
			var got []bool
			for _, pause := range row.pauses {
				time.Sleep(pause)
				began := time.Now()
				time.Sleep(row.took)
				w.due = time.Time{}
				w.noteHead(&head.Head{Entries: map[string]*head.Entry{"k": {}}}, context.Background())
				w.noteCommit(began)
				got = append(got, !w.due.After(time.Now()))
			}
			if !slices.Equal(got, row.want) {
				t.Errorf("%s: the write-backs are due immediately: got %v, want %v", name, got, row.want)
			}
		})
	}
}

// Each commit would otherwise repeat the large value of a node that has started to forward its writes.
func TestWriteBackTakesOverTheEntriesOfOtherWriters(t *testing.T) {
	const self, other = 1, 2
	for name, row := range map[string]struct {
		previous, sequence, writer uint64 // the entry is from commit 1
		want                       bool
	}{
		"two commits in a row":     {2, 3, self, true},
		"a rival has committed":    {1, 3, self, false},
		"the head of another node": {2, 3, other, false},
		"a rival after a long age": {1, 1 + orphanAge, self, true},
	} {
		isWritten := false
		store := func(context.Context, []record, level) (receipt, blockers, error) {
			isWritten = true
			return receipt{}, nil, nil
		}
		w := newWriteBacks(self, store, nil, func() {})
		w.noteHead(&head.Head{Sequence: row.previous}, context.Background())
		entry := &head.Entry{Stamp: 1, Sequence: 1, Writer: other, Value: make([]byte, largeWriteBack)}
		h := &head.Head{Sequence: row.sequence, Writer: row.writer, Entries: map[string]*head.Entry{"9/key": entry}}
		w.noteHead(h, context.Background())
		w.poll()
		if err := w.await(); err != nil || isWritten != row.want {
			t.Errorf("%s: the entry is written back: got %t with the error %v, want %t", name, isWritten, err, row.want)
		}
	}
}

func TestAnIsolatedWriteBecomesARecordWithoutDelay(t *testing.T) {
	withIdleLane(t, func(t *testing.T, n *backupNode) {
		time.Sleep(calmTime)
		n.runAsClient(putBytes("9/key", 1))
		synctest.Wait()
		if _, err := n.Memory().Lookup("9/key"); err != nil {
			t.Errorf("the key has no record: %v", err)
		}
	})
}

func TestTheDeletionOfAGarbageMarkerIsWrittenBackLast(t *testing.T) {
	const added, deleted = head.GarbagePrefix + "9/added", head.GarbagePrefix + "9/deleted"
	const page = replication.PagePrefix + "9/list~1.0"
	keysOf := func(records []record) (keys []string) {
		for _, r := range records {
			keys = append(keys, r.Key)
		}
		return keys
	}
	var written []string
	store := func(_ context.Context, records []record, _ level) (receipt, blockers, error) {
		written = append(written, keysOf(records)...)
		return receipt{}, nil, nil
	}
	w := newWriteBacks(1, store, nil, func() {})
	h := &head.Head{Writer: 1, Entries: map[string]*head.Entry{
		added: {Stamp: 1}, deleted: {Stamp: 1, IsDeleted: true}, page: {Stamp: 1, IsDeleted: true},
	}}
	w.noteHead(h, context.Background())
	riders := keysOf(w.riders(h, h))
	slices.Sort(riders)
	if want := []string{added, page}; !slices.Equal(riders, want) {
		t.Errorf("got the riders %q, want %q", riders, want)
	}
	err := w.settle(t.Context())
	if want := []string{added, page, deleted}; err != nil || !slices.Equal(written, want) {
		t.Errorf("wrote %q with the error %v, want %q", written, err, want)
	}
}
