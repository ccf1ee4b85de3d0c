package disk

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/disk/journal"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// FuzzReplayOfEntries replays arbitrary bytes as the two entries of a journal. Whatever they are,
// the store must continue to work.
func FuzzReplayOfEntries(f *testing.F) {
	r := put("foo", 3, "value")
	h := &history{seen: new(seen.Set)}
	h.addVersions([]version.Version{r.Version})
	for _, payload := range [][]byte{
		encodeRecord(r), encodeDots([]version.Version{r.Version}), encodeHistoryEntry(h), encodeDrop("foo", r.Version), {}, {recordEntry},
	} {
		f.Add(payload, encodeDrop("foo", r.Version), false)
		f.Add(payload, encodeRecord(put("foo", 2, "older")), true)
	}
	renewal := renewalOf(r, 4)
	f.Add(encodeRecord(r), appendRenewal(nil, &renewal, journal.Position{Segment: 1}), false)
	f.Fuzz(func(t *testing.T, first, second []byte, lost bool) {
		s := &Store{index: index.New(0, keyPath), history: newHistory(), logger: hclog.NewNullLogger()}
		s.dirty.contentLimit = defaultDirtyContentBytes
		// So that the loss is not recorded again each time.
		s.loss.Store(&Loss{Places: make([]string, maxPlaces)})
		replayed := s.startReplay()
		replayed.lost = lost
		for i, payload := range [][]byte{first, second} {
			// It always returns nil.
			_ = replayed.replayEntry(journal.Position{Segment: uint64(i + 1)}, payload, nil)
		}
		replayed.finish()
		s.index.FinishLoading()()
		live, digest := s.index.Totals()
		if live > 2 || (live == 0) != (digest == 0) {
			t.Errorf("two entries made %d live keys with digest %x", live, digest)
		}
		for e := range s.index.Scan("") {
			if !s.history.seen.Has(e.Meta.Version.Dot) {
				t.Errorf("key %s is at %v, which is not seen", e.Key, e.Meta.Version)
			}
		}
	})
}
