package disk

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// syncModel computes the expected results of a store's indexes from a list of all records.
type syncModel struct {
	files *memFS
	store *Store
	sound map[string]replication.Meta
	// Damaged records of which the store knows at least the header.
	damaged    map[string]replication.Meta
	headless   map[string]bool // those of damaged whose header the next Open cannot read
	unreadable map[string]bool // the store does not know the key of these files
	counters   [4]uint64       // the last ones of origins 1 to 3
}

func (m *syncModel) open(t *rapid.T) {
	var err error
	if m.store, err = Open(tiny(m.files)); err != nil {
		t.Fatal(err)
	}
}

func (m *syncModel) key(t *rapid.T) string {
	return rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(t, "key")
}

func (m *syncModel) apply(t *rapid.T) {
	r := replication.Record{Key: m.key(t), Value: []byte("value")}
	if rapid.Bool().Draw(t, "deleted") {
		r.Deleted, r.Value = true, nil
	}
	r.Version.Wall = rapid.Int64Range(1, 4).Draw(t, "wall")
	r.Version.Origin = rapid.Uint64Range(1, 3).Draw(t, "origin")
	m.counters[r.Version.Origin]++
	r.Version.Counter = m.counters[r.Version.Origin]
	if o := m.store.Apply([]replication.Record{r})[0]; o.Err != nil {
		t.Fatal(o.Err)
	}
	if r.Version.Compare(m.sound[r.Key].Version) > 0 && r.Version.Compare(m.damaged[r.Key].Version) > 0 {
		m.sound[r.Key] = r.Meta()
		delete(m.damaged, r.Key)
		delete(m.headless, r.Key)
		delete(m.unreadable, r.Key)
	}
}

// damage corrupts a byte of the value or of the header, and makes the store detect it.
func (m *syncModel) damage(t *rapid.T) {
	key := m.key(t)
	meta, ok := m.sound[key]
	if !ok {
		t.Skip("there is no such record")
	}
	if meta.Deleted {
		t.Skip("it has no file")
	}
	for range 2 { // so that the journal does not have it any more
		must(t, m.store.checkpoints.run(m.store.checkpoint))
	}
	node, _, _ := m.files.find(keyPath(key))
	node.data = bytes.Clone(node.data)
	if rapid.Bool().Draw(t, "header") {
		node.data[0] ^= 1
		m.headless[key] = true
	} else {
		node.data[len(node.data)-1] ^= 1
	}
	m.read(t, key, replication.ErrDamaged)
	m.damaged[key] = meta
	delete(m.sound, key)
}

// drop tries to drop tombstones and other records, damaged or not.
func (m *syncModel) drop(t *rapid.T) {
	key := m.key(t)
	meta, ok := m.sound[key]
	if !ok {
		meta, ok = m.damaged[key]
	}
	want := ok && meta.Deleted
	if got, err := m.store.Drop(key, meta.Version); got != want || err != nil {
		t.Fatalf("drop %s at %v: got %v, %v, want %v", key, meta.Version, got, err, want)
	}
	if want {
		delete(m.sound, key)
		delete(m.damaged, key)
		delete(m.headless, key)
	}
}

// reopen also lets the store read the damaged values again, which Open does not do.
func (m *syncModel) reopen(t *rapid.T) {
	must(t, m.store.Close())
	if rapid.Bool().Draw(t, "lose saves") {
		removeSnapshots(m.files)
		for key := range m.headless {
			m.unreadable[key] = true
			delete(m.damaged, key)
		}
		clear(m.headless)
	}
	m.open(t)
	for key := range m.sound {
		m.read(t, key, nil)
	}
	for key := range m.damaged {
		m.read(t, key, replication.ErrDamaged)
	}
}

func (m *syncModel) read(t *rapid.T, key string, want error) {
	if _, err := m.store.Get(key); !errors.Is(err, want) {
		t.Fatalf("get %s: got %v, want %v", key, err, want)
	}
}

func (m *syncModel) check(t *rapid.T) {
	theirs := new(seen.Set)
	for origin, last := range m.counters {
		for c := range last {
			if rapid.Bool().Draw(t, "has") {
				theirs.Add(version.Dot{Origin: uint64(origin), Counter: c + 1})
			}
		}
	}
	var digest uint64
	var lacking []string
	buckets := make([]uint64, replication.DigestBuckets)
	tombstones := map[string]version.Version{}
	for key, meta := range m.sound {
		if !meta.Deleted {
			digest ^= replication.DigestOf(key, meta.Version)
			buckets[replication.BucketOf(key)] ^= replication.DigestOf(key, meta.Version)
		} else {
			tombstones[key] = meta.Version
		}
		if !theirs.Has(meta.Version.Dot) {
			lacking = append(lacking, key)
		}
	}
	slices.Sort(lacking)
	complete := len(m.unreadable) == 0
	for key, meta := range m.damaged {
		complete = complete && theirs.Has(meta.Version.Dot)
		if meta.Deleted {
			tombstones[key] = meta.Version
		}
	}
	if got := m.store.Buckets(); !slices.Equal(got, buckets) {
		t.Fatalf("buckets are not those of %v", m.sound)
	}
	if got, n := maps.Collect(m.store.Tombstones()), m.store.TombstoneCount(); !maps.Equal(got, tombstones) || n != len(tombstones) {
		t.Fatalf("tombstones: got %d, %v, want %v", n, got, tombstones)
	}
	if got := m.store.Digest(); got != digest {
		t.Fatalf("digest: got %x, want %x, that of %v", got, digest, m.sound)
	}
	if got, ok := m.store.Lacking(theirs); !slices.Equal(got, lacking) || ok != complete {
		t.Fatalf("lacking of %v: got %v, complete %v, want %v, %v", theirs, got, ok, lacking, complete)
	}
	if got := maps.Collect(m.store.Scan("")); !maps.Equal(got, m.sound) {
		t.Fatalf("scan: got %v, want %v", got, m.sound)
	}
}

func TestDigestAndLackingMatchAScan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &syncModel{
			files: newMemFS(),
			sound: map[string]replication.Meta{}, damaged: map[string]replication.Meta{},
			headless: map[string]bool{}, unreadable: map[string]bool{},
		}
		m.open(t)
		defer func() { _ = m.store.Close() }() // only the earlier results matter
		t.Repeat(map[string]func(*rapid.T){"apply": m.apply, "apply ": m.apply, "damage": m.damage, "drop": m.drop, "reopen": m.reopen, "": m.check})
	})
}

// No correct node uses a dot twice, but the store must tolerate it; see dotEntry.compare in package
// index.
func TestLackingReturnsBothRecordsWithTheSameDot(t *testing.T) {
	s := mustOpen(t, Config{fs: newMemFS()})
	apply(t, s, put("a", 1, "v"), put("b", 1, "v"))
	if got, complete := s.Lacking(new(seen.Set)); !slices.Equal(got, []string{"a", "b"}) || !complete {
		t.Errorf("lacking: got %v, complete %v, want a and b", got, complete)
	}
	apply(t, s, put("a", 2, "v"))
	if got, complete := s.Lacking(new(seen.Set)); !slices.Equal(got, []string{"a", "b"}) || !complete {
		t.Errorf("lacking after one is written again: got %v, complete %v, want a and b", got, complete)
	}
}

func TestUnitedDotsAreSeenOnceTheyAreDurable(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("a", 1, "v"))
	before := s.Seen()
	steps := map[string]int{}
	files.on = func(st step) error {
		steps[st.op]++
		if got := s.Seen(); !got.Equal(before) || s.SeenHash() != before.Hash() {
			t.Errorf("at %v: told %v before it was durable", st, got)
		}
		return nil
	}
	must(t, s.Unite(seen.Of(at(3).Dot, at(4).Dot)))
	if got := s.Seen().String(); got != "7:1,3-4" {
		t.Errorf("seen: got %s, want 7:1,3-4", got)
	}
	if steps["sync"] != 1 || len(steps) != 2 {
		t.Errorf("got the steps %v, want a write and a sync", steps)
	}

	clear(steps)
	before = s.Seen()
	for _, known := range []*seen.Set{new(seen.Set), seen.Of(at(3).Dot), s.Seen()} {
		if err := s.Unite(known); err != nil || len(steps) > 0 {
			t.Errorf("unite %v, which is seen: got %v and the steps %v, want none", known, err, steps)
		}
	}
	files.on = nil
	// Entries from before and after the snapshot must both survive a kill.
	apply(t, s, put("b", 5, "v"))
	if got := mustOpen(t, Config{fs: files.kill()}).Seen().String(); got != "7:1,3-5" {
		t.Errorf("seen after a kill: got %s, want 7:1,3-5", got)
	}
}

// TestUniteLosesNoDotsDuringConcurrentWrites runs checkpoints all the time.
func TestUniteLosesNoDotsDuringConcurrentWrites(t *testing.T) {
	files, s := openTiny(t)
	var all sync.WaitGroup
	const rounds = 40
	for worker := range 3 {
		all.Go(func() {
			for n := range rounds {
				r := put(fmt.Sprint("k", worker), n+1, "v")
				r.Version.Origin = uint64(worker + 1)
				if o := s.Apply([]replication.Record{r})[0]; o.Err != nil {
					t.Error(o.Err)
				}
			}
		})
		all.Go(func() {
			for n := range rounds {
				dot := version.Dot{Origin: uint64(worker + 11), Counter: uint64(n + 1)}
				if err := s.Unite(seen.Of(dot)); err != nil || !s.Seen().Has(dot) {
					t.Errorf("unite %v: %v, seen %v", dot, err, s.Seen())
				}
			}
		})
	}
	all.Wait()
	want := s.Seen()
	for _, origin := range []uint64{1, 2, 3, 11, 12, 13} {
		if got := want.Counters(origin); got != fmt.Sprint("1-", rounds) {
			t.Errorf("seen of %d: got %s, want all of %d", origin, got, rounds)
		}
	}
	if got := mustOpen(t, tiny(files.kill())).Seen(); !got.Equal(want) {
		t.Errorf("seen after a kill: got %v, want %v", got, want)
	}
}

// Another node may report a write of this node before it is durable here. That must not hide its
// timestamp from the clock floor.
func TestClockFloorCoversAWriteThatAPeerReportedFirst(t *testing.T) {
	files, s := openNew(t)
	if _, err := s.RegisterOrigin(7); err != nil {
		t.Fatal(err)
	}
	must(t, s.Unite(seen.Of(at(5).Dot)))
	other := put("a", 6, "newer, so that no file holds the write")
	other.Version.Origin = 8
	apply(t, s, other, put("a", 5, "own"))
	if floor, err := mustOpen(t, Config{fs: files.kill()}).RegisterOrigin(9); err != nil || floor != at(5).Timestamp {
		t.Errorf("floor: got %v, %v, want %v", floor, err, at(5).Timestamp)
	}
}

// TestFetchAndReplayAllocateLinearly is about a node that fetches missed records in the
// order of their keys, so that nearly every write leaves a gap in the seen set, and about the next
// process, which replays them. It counts allocated bytes: any copying shows there.
func TestFetchAndReplayAllocateLinearly(t *testing.T) {
	perKey := func(keys int) (fetch, open float64) {
		cfg := Config{Dir: t.TempDir(), noGoroutines: true, CheckpointBytes: 1 << 40, segmentBytes: 1 << 16}
		s, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		began := allocated()
		for few := range slices.Chunk(rand.New(rand.NewPCG(1, 2)).Perm(keys), 16) {
			var batch []replication.Record
			for i, n := range few {
				batch = append(batch, put(fmt.Sprintf("key%d", s.Len()+i), n+1, "value"))
			}
			apply(t, s, batch...)
			s.Seen() // as each exchange with another node does
		}
		fetched := allocated()
		closeAsKilled(t, s)
		before := allocated()
		if s, err = Open(cfg); err != nil {
			t.Fatal(err)
		}
		opened := allocated()
		if s.Len() != keys || s.Seen().Counters(at(1).Origin) != fmt.Sprintf("1-%d", keys) {
			t.Fatalf("%d keys were fetched, %d are there, with the writes %.80s", keys, s.Len(), s.Seen())
		}
		closeAsKilled(t, s)
		return float64(fetched-began) / float64(keys), float64(opened-before) / float64(keys)
	}
	fewFetch, fewOpen := perKey(1 << 10)
	fetch, open := perKey(1 << 14)
	if fetch > 2*fewFetch || open > 2*fewOpen {
		t.Errorf("a key takes %.0f bytes to fetch and %.0f to open among %d, and %.0f and %.0f among %d", fewFetch, fewOpen, 1<<10, fetch, open, 1<<14)
	}
}

func allocated() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// fill puts n records, with keys of 9 bytes and 3 origins, into the index only, because writing
// files is not what is measured.
func fill(x *index.Index, n int) {
	for i := range n {
		v := at(i + 1)
		v.Dot = version.Dot{Origin: uint64(1 + i%3), Counter: uint64(1 + i/3)}
		x.Set(index.Entry{Key: fmt.Sprintf("key%06d", i*7919%n), Meta: replication.Meta{Version: v}})
	}
}

// The record is durable but not indexed yet. If a checkpoint missed it, it would be neither in the
// snapshot nor in later segments after a crash. A promise must also either return or reject it.
func TestCheckpointAndPromiseSeeADurableRecordBeforeItIsIndexed(t *testing.T) {
	for name, isFound := range map[string]func(s *Store) (bool, error){
		"snapshot": func(s *Store) (bool, error) {
			snapshot, err := s.rotateJournal()
			return err == nil && snapshot.records.Len() == 1, err
		},
		"promise": func(s *Store) (bool, error) {
			current, err := s.Promise("foo", at(2))
			return current.Version == at(1), err
		},
	} {
		synced := make(chan bool, 2) // by the record, and by the checkpoint
		var s *Store
		var first sync.Once
		s = mustOpen(t, Config{fs: newMemFS(), Synced: func(time.Duration) {
			first.Do(s.dirty.mu.Lock) // which Apply needs next
			synced <- true
		}})
		var all sync.WaitGroup
		all.Go(func() { apply(t, s, put("foo", 1, "v")) })
		<-synced
		all.Go(func() {
			if found, err := isFound(s); !found || err != nil {
				t.Errorf("%s: got %v and not the record", name, err)
			}
		})
		time.Sleep(50 * time.Millisecond) // gives an operation that wrongly does not wait time to finish
		s.dirty.mu.Unlock()
		all.Wait()
	}
}
