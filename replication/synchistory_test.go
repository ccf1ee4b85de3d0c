package replication_test

import (
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

func openMemory(t testing.TB, s *states) *replication.SyncHistory {
	t.Helper()
	m, err := replica.OpenSyncHistory(replica.Config{State: s}.WithDefaults())
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// toldBy returns all writes that node id has reported, whether or not they are saved yet.
func toldBy(m *replication.SyncHistory, id string) *seen.Set {
	for _, r := range m.Reported() {
		if r.ID == id {
			return r.Seen
		}
	}
	return new(seen.Set)
}

// dots returns the set of the first n dots of an origin.
func dots(origin uint64, n uint64) *seen.Set {
	s := new(seen.Set)
	for i := range n {
		s.Add(version.Dot{Origin: origin, Counter: i + 1})
	}
	return s
}

func wantSet(t testing.TB, what string, got, want *seen.Set) {
	t.Helper()
	if !got.Equal(want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// While a save waits for the disk, a peer reports that it has discarded its data. Earlier pulls
// from that peer must not count afterwards.
func TestSyncHistorySaveDoesNotRestoreInvalidatedPulls(t *testing.T) {
	var disk states
	m := openMemory(t, &disk)
	m.RecordPull("b", 0, dots(1, 5))
	m.RecordPull("c", 0, dots(1, 5))
	m.RecordPull("d", 0, dots(1, 5))
	disk.onSave(func(string) error {
		m.RecordSeen("b", 1, dots(1, 0))
		m.RecordPull("c", 1, dots(2, 3))
		m.Retain(func(id string) bool { return id != "d" })
		m.RecordSeen("d", 0, dots(1, 5))
		return nil
	})
	if err := m.Save(); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"b", "c", "d"} {
		wantSet(t, "pulled from "+id, m.Pulled(id), dots(1, 0))
	}
	disk.fail(nil)
	if err := m.Save(); err != nil {
		t.Fatal(err)
	}
	for _, m := range []*replication.SyncHistory{m, openMemory(t, &disk)} {
		wantSet(t, "pulled from b, saved again", m.Pulled("b"), dots(1, 0))
		wantSet(t, "pulled from c, saved again", m.Pulled("c"), dots(2, 3))
	}
}

func TestSyncHistoryIsSavedOnlyIfItChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk states
		m := openMemory(t, &disk)
		inBackground(t, m.Run)
		tell := func(n uint64, d time.Duration) {
			for range d / time.Second {
				m.RecordSeen("b", 0, dots(1, n))
				m.RecordPull("b", 0, dots(1, n))
				time.Sleep(time.Second)
			}
		}
		time.Sleep(time.Minute + time.Second/2) // so that no report arrives during the save
		if got := disk.saved(); got != 0 {
			t.Errorf("idle from the start: %d saves, want none", got)
		}
		tell(5, 10*time.Minute)
		if got := disk.saved(); got != 1 {
			t.Errorf("told the same for ten minutes: %d saves, want 1", got)
		}
		disk.fail(errors.New("input/output error"))
		tell(6, time.Minute)
		disk.fail(nil)
		tell(6, time.Minute)
		if got := disk.saved(); got != 2 {
			t.Errorf("after a disk that failed for a while: %d saves, want 2", got)
		}
	})
}

func TestSyncHistoryIsSavedOnShutdown(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		a, b := cl["a"], cl["b"]
		b.put(t, 3, "k", "v")
		_, stop := a.catchUp()
		time.Sleep(5 * time.Second) // less than the interval between saves
		stop()
		wantSet(t, "told before the end", toldBy(openMemory(t, &a.state), "b"), b.store.Seen())
	})
}

// remembered is the expected history of one node, or nil if there is none. Its sets are immutable.
type remembered struct {
	life                  uint64
	told, pulled, durable *seen.Set
}

// union returns the union of sets, which may be nil.
func union(sets ...*seen.Set) *seen.Set {
	all := new(seen.Set)
	for _, s := range sets {
		if s != nil {
			all.Union(s)
		}
	}
	return all
}

// A pull counts only once it is saved. Otherwise a tombstone could be collected on the basis of a
// pull that is forgotten in a crash.
func TestSyncHistoryMatchesAModelAcrossCrashes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var disk states
		open := func() *replication.SyncHistory {
			m, err := replica.OpenSyncHistory(replica.Config{State: &disk}.WithDefaults())
			if err != nil {
				t.Fatal(err)
			}
			return m
		}
		m, ids := open(), []string{"b", "c", ""}
		now, saved := make(map[string]remembered), make(map[string]remembered)
		life := make(map[string]uint64) // of each node's data
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			id := rapid.SampledFrom(ids).Draw(t, "id")
			what := rapid.SampledFrom([]string{"tell", "pull", "tell", "pull", "save", "save", "fail to save", "crash", "give up", "forget"}).Draw(t, "what")
			switch what {
			case "tell", "pull":
				set := seen.Of(version.Dot{
					Origin: rapid.Uint64Range(1, 3).Draw(t, "origin"), Counter: rapid.Uint64Range(1, 9).Draw(t, "counter"),
				})
				peer := now[id]
				if life[id] > peer.life { // reports from an earlier generation no longer count
					peer = remembered{life: life[id]}
				}
				peer.told = union(peer.told, set)
				if what == "tell" {
					m.RecordSeen(id, life[id], set)
				} else {
					m.RecordPull(id, life[id], set)
					peer.pulled = union(peer.pulled, set)
				}
				if life[id] > 0 {
					m.RecordSeen(id, life[id]-1, seen.Of(version.Dot{Origin: 9, Counter: 9})) // void
				}
				now[id] = peer
			case "save":
				if err := m.Save(); err != nil {
					t.Fatal(err)
				}
				for id, peer := range now {
					peer.durable = peer.pulled
					now[id] = peer
				}
				saved = maps.Clone(now)
			case "fail to save":
				disk.fail(errors.New("input/output error"))
				_ = m.Save() // it fails, unless nothing has changed
				disk.fail(nil)
			case "crash":
				m, now = open(), maps.Clone(saved)
			case "give up":
				life[id]++
			case "forget":
				m.Retain(func(other string) bool { return other != id })
				delete(now, id)
			}
			for _, id := range ids {
				if got, want := toldBy(m, id), union(now[id].told); !got.Equal(want) {
					t.Fatalf("%s: told by %q: got %v, want %v", what, id, got, want)
				}
				if got, want := m.Pulled(id), union(now[id].durable); !got.Equal(want) {
					t.Fatalf("%s: pulled from %q: got %v, want %v", what, id, got, want)
				}
			}
		}
	})
}

func TestSyncHistoryRejectsCorruptState(t *testing.T) {
	var good states
	m := openMemory(t, &good)
	m.RecordPull("b", 0, dots(1, 5))
	if err := m.Save(); err != nil {
		t.Fatal(err)
	}
	saved, _ := good.LoadState("peers")
	for name, data := range map[string][]byte{
		"empty": {}, "other form": append([]byte{2}, saved[1:]...), "cut short": saved[:len(saved)-1], "too long": append(saved, 9),
	} {
		var bad states
		if err := bad.SaveState("peers", data); err != nil {
			t.Fatal(err)
		}
		if _, err := replica.OpenSyncHistory(replica.Config{State: &bad}.WithDefaults()); err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}

// A node announces a higher generation only after it has discarded its data. A process that exits
// before that still has the data, which must remain detectable as an old copy.
func TestGenerationAdvancesOnlyAfterTheDataIsDiscarded(t *testing.T) {
	var disk states
	if err := openMemory(t, &disk).PrepareDiscard(); err != nil {
		t.Fatal(err)
	}
	life := func() string { text, _ := disk.LoadState("life"); return string(text) }
	openMemory(t, &disk)
	if got := life(); got != "0" {
		t.Errorf("with the data still there: got life %s, want 0", got)
	}
	next, err := disk.LoadState(replication.NextGenerationState)
	if err != nil {
		t.Fatal(err)
	}
	disk = states{pieces: map[string][]byte{replication.NextGenerationState: next}}
	for range 2 { // also after another restart
		openMemory(t, &disk)
		if got := life(); got != "1" {
			t.Errorf("with the data gone: got life %s, want 1", got)
		}
	}
}

func TestCollectedSetChangesOnlyOnceItIsDurable(t *testing.T) {
	var state states
	m := openMemory(t, &state)
	one, two := seen.Of(at(1).Dot), seen.Of(at(1).Dot, at(2).Dot)
	if got := m.Collected(); len(got.Origins()) > 0 {
		t.Errorf("at first: got %v, want nothing", got)
	}
	if err := m.Collect(one); err != nil {
		t.Fatal(err)
	}
	fault := errors.New("no room")
	state.fail(fault)
	if err := m.Collect(one); err != nil {
		t.Errorf("what is there: got %v, want no save", err)
	}
	if err := m.Collect(two); !errors.Is(err, fault) || !m.Collected().Equal(one) {
		t.Errorf("on a full disk: got %v with %v, want its error and %v", err, m.Collected(), one)
	}
	state.fail(nil)
	if err := m.Collect(two); err != nil || !m.Collected().Equal(two) || !openMemory(t, &state).Collected().Equal(two) {
		t.Errorf("got %v with %v, and %v after a restart, want %v", err, m.Collected(), openMemory(t, &state).Collected(), two)
	}
	for _, nonsense := range []string{"", "\x01", "\x02\x00", "\x01\x00\x00"} {
		if err := state.SaveState("collected", []byte(nonsense)); err != nil {
			t.Fatal(err)
		}
		if _, err := replica.OpenSyncHistory(replica.Config{State: &state}.WithDefaults()); err == nil {
			t.Errorf("%q: got no error", nonsense)
		}
	}
}
