package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// setAside archives the data of s, and expects the result from the next Open. The state "roster" is
// kept, "peers" is not.
func (w *witness) setAside(s *Store, a ArchiveOptions) error {
	saved := s.SaveState("peers", fmt.Append(nil, len(w.archived)))
	w.archiving = &generation{asked: w.applied, atLeast: w.minimum, dropped: w.dropped, aside: a, saved: saved == nil}
	w.phase = leaving
	_, err := s.Archive(a)
	w.phase = running
	w.archiving.done = err == nil
	return errors.Join(saved, err)
}

// checkOpened is called with each store that was opened, before it is used.
func (w *witness) checkOpened(s *Store) {
	archives, err := s.Archives()
	n := len(w.archived)
	switch {
	case err != nil:
		w.wrong = err
	case w.archiving != nil && len(archives) == n+1:
		w.archived = append(w.archived, *w.archiving)
		w.reset()
		w.wrong = errors.Join(w.wrong, w.checkEmpty(s, w.archived[n].aside))
	case len(archives) != n || w.archiving != nil && w.archiving.done:
		w.wrong = fmt.Errorf("got %v, want %d set aside", archives, n)
	}
	w.archiving = nil
	for i := range min(len(archives), len(w.archived)) {
		w.wrong = errors.Join(w.wrong, w.archived[i].check(s, archives[i]))
	}
}

func (w *witness) checkEmpty(s *Store, a ArchiveOptions) error {
	if !s.Seen().Equal(new(seen.Set)) || s.Len() != 0 || s.TombstoneCount() != 0 || s.Digest() != 0 {
		return fmt.Errorf("after data was set aside: seen %v, %d keys", s.Seen(), s.Len())
	}
	if data, err := s.LoadState("peers"); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("state that was set aside: got %q, %w", data, err)
	}
	if changed := s.NodeID() != w.node; w.node != "" && changed != a.NewID {
		return fmt.Errorf("node id: was %s, is %s, new %v", w.node, s.NodeID(), a.NewID)
	}
	w.node = s.NodeID()
	return nil
}

// check returns an error if an archive is inconsistent with g.
func (g *generation) check(s *Store, r Archive) error {
	found := map[string]version.Version{}
	for record, err := range s.Records(r.Path) {
		if err != nil {
			return fmt.Errorf("%s: %w", r.Path, err)
		}
		want := g.asked[record.Version.Dot]
		if want.Key != record.Key || want.Version != record.Version || want.Deleted != record.Deleted || !bytes.Equal(want.Value, record.Value) {
			return fmt.Errorf("%s: got %v, which was never written", r.Path, record)
		}
		found[record.Key] = record.Version
	}
	for key, v := range g.atLeast {
		if found[key].Compare(v) < 0 && v.Compare(g.dropped[key]) > 0 {
			return fmt.Errorf("%s: got %s at %v, want %v", r.Path, key, found[key], v)
		}
	}
	if _, err := s.volume.FS.ReadFile(joinPath(r.Path, "node")); g.aside.NewID != (err == nil) {
		return fmt.Errorf("%s: node id: %w", r.Path, err)
	}
	_, roster := s.volume.FS.ReadFile(joinPath(r.Path, "state/roster"))
	_, peers := s.volume.FS.ReadFile(joinPath(r.Path, "state/peers"))
	if roster == nil || g.saved && peers != nil {
		return fmt.Errorf("%s: roster: %w, peers: %w", r.Path, roster, peers)
	}
	return nil
}

var asides = []*ArchiveOptions{
	{Reason: "gone-back", Keep: []string{"roster", "never-saved"}},
	{Reason: "removed", Keep: []string{"roster"}, NewID: true},
}

// TestACrashWhileOpenFinishesSetAsideLosesNothing kills the process at each step of Archive, and
// cuts the power at each step of the following Open.
func TestACrashWhileOpenFinishesSetAsideLosesNothing(t *testing.T) {
	m, crashes := newMachine(nil), 0
	m.before = func(int) error {
		if m.phase != leaving || t.Failed() {
			return nil
		}
		next := m.clone()
		next.before = func(int) error {
			for seed := range uint64(2) {
				crashes++
				if err := next.clone().checkPowerCut(seed); err != nil {
					t.Errorf("killed at step %d, then at %d, seed %d: %v", m.steps, next.steps, seed, err)
				}
			}
			return nil
		}
		if _, err := next.open(); err != nil {
			t.Errorf("killed at step %d: %v", m.steps, err)
		}
		return nil
	}
	m.live(asides[0])
	if t.Logf("%d pairs of crashes", crashes); crashes < 100 {
		t.Error("want more")
	}
}

func TestArchiveIsAPlainDirectory(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, Config{Dir: dir})
	id := s.NodeID()
	apply(t, s, put("foo", 1, "value"), tombstone("gone", 2))
	must(t, s.checkpoints.run(s.checkpoint))
	for _, name := range []string{"roster", "peers"} {
		must(t, s.SaveState(name, []byte(name)))
	}
	aside, err := s.Archive(ArchiveOptions{Reason: "gone-back", Keep: []string{"roster"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"keys/2c/foo", "index-b", "journal", "state/peers"} {
		if info, err := os.Stat(joinPath(joinPath(dir, aside), name)); err != nil || info.Size() == 0 {
			t.Errorf("set aside: %s: %v", name, err)
		}
	}
	for _, name := range []string{"foo", "gone"} { // the store is closed
		if _, err := s.Get(name); !errors.Is(err, os.ErrClosed) && !errors.Is(err, replication.ErrNotFound) {
			t.Errorf("get %s: got %v, want os.ErrClosed", name, err)
		}
	}
	if _, err := s.Archive(ArchiveOptions{Reason: "again"}); !errors.Is(err, os.ErrClosed) {
		t.Errorf("again: got %v, want os.ErrClosed", err)
	}

	s = mustOpen(t, Config{Dir: dir})
	if s.NodeID() != id || s.Len() != 0 {
		t.Errorf("got id %s and %d keys, want %s and none", s.NodeID(), s.Len(), id)
	}
	if got, err := s.LoadState("roster"); err != nil || string(got) != "roster" {
		t.Errorf("kept state: got %q, %v", got, err)
	}
	archives, err := s.Archives()
	if err != nil || len(archives) != 1 || archives[0].Path != aside || archives[0].Reason != "gone-back" || archives[0].Settled {
		t.Errorf("asides: got %+v, %v, want %s", archives, err, aside)
	}
	apply(t, s, put("foo", 3, "new"))
	must(t, s.Close())
	checkValue(t, mustOpen(t, Config{Dir: dir}), "opened again", "foo", "new")
}

func TestArchivesOfOneSecondHaveDifferentNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := newMemFS()
		for n := range 3 {
			s := mustOpen(t, Config{fs: files})
			apply(t, s, put("foo", n+1, fmt.Sprint(n)))
			if _, err := s.Archive(ArchiveOptions{Reason: "gone-back"}); err != nil {
				t.Fatal(err)
			}
		}
		s := mustOpen(t, Config{fs: files})
		archives, err := s.Archives()
		if err != nil || len(archives) != 3 {
			t.Fatalf("got %v, %v, want three", archives, err)
		}
		for n, archive := range archives {
			for r, err := range s.Records(archive.Path) {
				if err != nil || r.Version != at(n+1) || string(r.Value) != fmt.Sprint(n) {
					t.Errorf("%s: got %v, %v, want value %d", archive.Path, r, err, n)
				}
			}
		}
	})
}

func TestRecordsOfArchivesAreVerified(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, puts(20)...)
	aside, err := s.Archive(ArchiveOptions{Reason: "removed"})
	if err != nil {
		t.Fatal(err)
	}
	node := func(n int) *memNode {
		node, _, _ := files.find(joinPath(aside, keyPath(fmt.Sprint("k", n))))
		return node
	}
	node(3).data[len(node(3).data)-1] ^= 1
	node(4).data = nil
	node(5).data = node(6).data
	files.root.names[archivesDir].names[path.Base(aside)].names[keysDir].set("notes", node(1))
	s = mustOpen(t, Config{fs: files})
	sound, damaged := 0, 0
	for r, err := range s.Records(aside) {
		switch {
		case err == nil && r.Key != "k3" && r.Key != "k4" && r.Key != "k5" && string(r.Value) == "value":
			sound++
		case errors.Is(err, replication.ErrDamaged) && r.Key == "":
			damaged++
		default:
			t.Errorf("got %v, %v", r, err)
		}
		apply(t, s, put("while", 100, "reading"))
	}
	if sound != 17 || damaged != 3 {
		t.Errorf("got %d sound records and %d damaged ones, want 17 and 3", sound, damaged)
	}
	for range s.Records(aside) {
		break
	}

	files.onRead = func(string) error { return syscall.EMFILE }
	last := func(path string) (n int, last error) {
		for _, err := range s.Records(path) {
			n, last = n+1, err
		}
		return n, last
	}
	if n, err := last(aside); n != 1 || !errors.Is(err, syscall.EMFILE) {
		t.Errorf("out of file handles: got %d times, at last %v, want EMFILE once", n, err)
	}
	files.onRead = func(name string) error {
		if strings.HasPrefix(name, joinPath(aside, keysDir)) && strings.Count(name, "/") == 4 {
			return syscall.EIO
		}
		return nil
	}
	if n, err := last(aside); n != 1 || !errors.Is(err, syscall.EIO) || errors.Is(err, replication.ErrDamaged) {
		t.Errorf("a read that fails: got %d times, at last %v, want EIO once, which may pass", n, err)
	}
	files.onRead = nil
	for _, path := range []string{"", "keys", "aside", "aside/..", "aside/20261122T120000Z-never", "aside/20261122T120000Z-a/../../keys"} {
		if n, err := last(path); n != 1 || !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("records of %q: got %d times, at last %v, want fs.ErrNotExist once", path, n, err)
		}
		if err := s.MarkMerged(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("settle %q: got %v, want fs.ErrNotExist", path, err)
		}
	}
	must(t, s.Close())
	if n, err := last(aside); n != 1 || !errors.Is(err, os.ErrClosed) {
		t.Errorf("closed: got %d times, at last %v, want os.ErrClosed once", n, err)
	}
}

// If a power cut restored the intent, it would archive the data that was saved since.
func TestArchiveIntentIsNotRestoredByAPowerCut(t *testing.T) {
	for seed := range uint64(20) {
		files, s := openTiny(t)
		apply(t, s, put("a", 1, "v"))
		files.killBefore(isStep("mkdir", archivesDir))
		if _, err := s.Archive(ArchiveOptions{Reason: "gone-back"}); err == nil {
			t.Fatal("nothing was set aside")
		}
		files.on = nil
		files = files.kill()
		s = mustOpen(t, tiny(files))
		must(t, s.SaveState("peers", []byte("new")))
		s = mustOpen(t, tiny(files.cut(seed)))
		if got, err := s.LoadState("peers"); err != nil || string(got) != "new" {
			t.Fatalf("seed %d: got state %q, %v, want the one that was saved", seed, got, err)
		}
	}
}

func TestArchiveStaysSettledAfterARestart(t *testing.T) {
	files := newMemFS()
	for range 2 {
		if _, err := mustOpen(t, Config{fs: files}).Archive(ArchiveOptions{Reason: "gone-back"}); err != nil {
			t.Fatal(err)
		}
	}
	s := mustOpen(t, Config{fs: files})
	archives, err := s.Archives()
	if err != nil || len(archives) != 2 {
		t.Fatalf("got %v, %v, want two", archives, err)
	}
	files.root.names[archivesDir].set("notes", newDir())
	var steps []string
	files.on = func(s step) error { steps = append(steps, s.op); return nil }
	must(t, s.MarkMerged(archives[1].Path))
	if got := fmt.Sprint(steps); got != "[create sync rename syncdir]" && got != "[create write sync rename syncdir]" {
		t.Errorf("got the steps %s, want a synced file with a synced name", got)
	}
	files.on = nil
	archives, err = mustOpen(t, Config{fs: files.kill()}).Archives()
	if err != nil || len(archives) != 2 || archives[0].Settled || !archives[1].Settled {
		t.Errorf("got %v, %v, want the second one settled", archives, err)
	}
}

// This must hold although the records that determined the clock floor are archived.
func TestArchiveKeepsTheClockFloor(t *testing.T) {
	for _, aside := range asides {
		files, s := openNew(t)
		if _, err := s.RegisterOrigin(7); err != nil {
			t.Fatal(err)
		}
		apply(t, s, put("foo", 50, "own"))
		if _, err := s.Archive(*aside); err != nil {
			t.Fatal(err)
		}
		s = mustOpen(t, Config{fs: files})
		if floor, err := s.RegisterOrigin(8); err != nil || floor != at(50).Timestamp {
			t.Errorf("floor: got %v, %v, want %v", floor, err, at(50).Timestamp)
		}
		apply(t, s, put("foo", 60, "own, and lost since, from another node"))
		must(t, s.Close())
		if floor, err := mustOpen(t, Config{fs: files}).RegisterOrigin(9); err != nil || floor != at(60).Timestamp {
			t.Errorf("floor after own writes came back: got %v, %v, want %v", floor, err, at(60).Timestamp)
		}
	}
}

func TestSetAsideRefusesBadNamesAndChangesNothing(t *testing.T) {
	_, s := openNew(t)
	apply(t, s, put("foo", 1, "value"))
	for _, a := range []ArchiveOptions{{}, {Reason: "a/b"}, {Reason: "x", Keep: []string{".."}}} {
		if _, err := s.Archive(a); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("%+v: got %v, want fs.ErrInvalid", a, err)
		}
	}
	checkValue(t, s, "afterwards", "foo", "value")
}

func TestDamagedIntentKeepsTheStoreFromOpening(t *testing.T) {
	files := newMemFS()
	must(t, mustOpen(t, Config{fs: files}).Close())
	files.root.set(intentFile, &memNode{data: []byte("snakes1 00000000 intent 2\n{}")})
	if _, err := Open(Config{fs: files}); !errors.Is(err, ErrBadContent) {
		t.Errorf("got %v, want an error about the file", err)
	}
}

// That includes state and the files for an archive, of which there may be many.
func TestFailedStoreWritesNothing(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, tombstone("foo", 1))
	_ = s.volume.HandleError(syscall.EIO)
	files.on = func(at step) error { t.Errorf("step: %v", at); return nil }
	saved := s.SaveState("roster", nil)
	if _, err := s.Archive(ArchiveOptions{Reason: "removed"}); !errors.Is(err, replication.ErrReadOnly) || !errors.Is(saved, replication.ErrReadOnly) {
		t.Errorf("got %v and %v, want ErrReadOnly", saved, err)
	}
}

// There is space for files but none for the journal, so no checkpoint can sync the files.
func TestArchiveMadeOnAFullDiskIsComplete(t *testing.T) {
	for seed := range uint64(20) {
		files, s := openNew(t)
		fillJournals(t, files)
		apply(t, s, put("a", 1, "value"))
		if err := s.checkpoints.run(s.checkpoint); !errors.Is(err, replication.ErrDiskFull) {
			t.Fatalf("checkpoint: got %v, want ErrDiskFull", err)
		}
		must(t, s.flushing.run(s.flush))
		aside, err := s.Archive(ArchiveOptions{Reason: "gone-back"})
		if err != nil {
			t.Fatal(err)
		}
		files = files.cut(seed)
		files.on = nil
		found := 0
		for r, err := range mustOpen(t, Config{fs: files}).Records(aside) {
			if found++; err != nil || r.Key != "a" || string(r.Value) != "value" {
				t.Errorf("seed %d: got %v, %v, want a and its value", seed, r, err)
			}
		}
		if found != 1 {
			t.Errorf("seed %d: got %d records, want 1", seed, found)
		}
	}
}

// fillJournals leaves no space for another segment of the journal.
func fillJournals(t *testing.T, files *memFS) {
	t.Helper()
	files.on = failsWith(syscall.ENOSPC, func(s step) bool { return strings.HasPrefix(s.name, journalDir+"/") && files.needsRoom(s) })
}

// The test runs with and without a full disk.
func TestSetAsideKeepsTheClockFloorOfPendingDrops(t *testing.T) {
	for _, full := range []bool{false, true} {
		files, s := openNew(t)
		apply(t, s, tombstone("foo", 9))
		checkpointAll(t, s)
		drop(t, s, "foo", 9, true)
		if full {
			fillJournals(t, files)
		}
		aside, err := s.Archive(ArchiveOptions{Reason: "gone-back"})
		if err != nil {
			t.Fatalf("full %v: %v", full, err)
		}
		files.on = nil
		s = mustOpen(t, Config{fs: files})
		if floor, err := s.RegisterOrigin(101); err != nil || floor != at(9).Timestamp {
			t.Errorf("full %v: floor: got %v, %v, want %v", full, floor, err, at(9).Timestamp)
		}
		for r, err := range s.Records(aside) {
			t.Errorf("full %v: got %v, %v, want no record", full, r, err)
		}
	}
}

func TestSetAsideFailsWithoutSpaceForFiles(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("a", 1, "value"))
	files.on = failsWith(syscall.ENOSPC, files.needsRoom)
	if _, err := s.Archive(ArchiveOptions{Reason: "gone-back"}); !errors.Is(err, replication.ErrDiskFull) || errors.Is(err, replication.ErrReadOnly) {
		t.Errorf("got %v, want ErrDiskFull", err)
	}
	files.on = nil
	s = mustOpen(t, Config{fs: files.kill()})
	archives, err := s.Archives()
	if r, get := s.Get("a"); err != nil || len(archives) > 0 || get != nil || string(r.Value) != "value" {
		t.Errorf("got %v, %v, and of a %v, %v, want all as before", archives, err, r, get)
	}
}
