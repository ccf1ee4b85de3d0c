package disk

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// witness records the requests to the stores on one directory and their results. It checks that a
// store that is opened later is consistent with them.
type witness struct {
	applied  map[version.Dot]replication.Record // every record ever passed to Apply
	minimum  map[string]version.Version         // acknowledged or returned for each key
	dropped  map[string]version.Version         // the newest tombstone of each key ever passed to Drop
	promises map[string]version.Version         // promised for each key
	dots     *seen.Set                          // acknowledged or returned
	states   []string                           // ever passed to SaveState; the last is the newest
	state    int                                // the first of states that may still be current
	node     string
	floor    version.Timestamp
	clock    int
	phase    phase
	renews   bool  // run also writes renewals
	saved    bool  // there was a checkpoint, so that Open need not read all files
	wrong    error // found before the check

	archived  []generation // the archives, oldest first
	archiving *generation  // an archive whose outcome the next Open shows
}

// generation is a witness's knowledge of the records of a store that was archived.
type generation struct {
	asked            map[version.Dot]replication.Record
	atLeast, dropped map[string]version.Version
	aside            ArchiveOptions
	saved            bool // there was a state "peers" to move
	done             bool // Archive has returned without an error
}

// phase is the activity of a store, which determines the syncs that are needed.
type phase int

const (
	running phase = iota
	opening
	uniting
	leaving
)

func newWitness() *witness {
	w := &witness{state: -1}
	w.reset()
	return w
}

// reset forgets everything except what survives Archive.
func (w *witness) reset() {
	w.saved = false
	w.applied, w.dots = map[version.Dot]replication.Record{}, new(seen.Set)
	w.minimum, w.dropped = map[string]version.Version{}, map[string]version.Version{}
	w.promises = map[string]version.Version{}
}

func (w *witness) clone() *witness {
	c := new(*w)
	c.applied, c.dots = maps.Clone(w.applied), w.dots.Clone()
	c.minimum, c.dropped, c.promises = maps.Clone(w.minimum), maps.Clone(w.dropped), maps.Clone(w.promises)
	c.states, c.archived = slices.Clone(w.states), slices.Clone(w.archived)
	return c
}

// run uses a store as a node would, until an error, and records the results.
func (w *witness) run(s *Store, rounds int) {
	w.clock += 1000 + int(promiseAhead) // above the horizon that a crash may have left
	origin := uint64(w.clock)
	_, err := s.RegisterOrigin(origin)
	begun := err == nil
	next := func(key, value string) replication.Record {
		w.clock++
		r := replication.Record{Key: key, Deleted: value == "", Value: []byte(value)}
		r.Version.Wall = int64(w.clock)
		r.Version.Dot = version.Dot{Origin: origin, Counter: uint64(w.clock) - origin}
		w.applied[r.Version.Dot] = r
		return r
	}
	apply := func(batch ...replication.Record) {
		for i, o := range s.Apply(batch) {
			if o.Err != nil {
				continue
			}
			w.dots.Add(batch[i].Version.Dot)
			w.observe(batch[i].Key, o.Current.Version)
			if begun && batch[i].Version.Timestamp.Compare(w.floor) > 0 {
				w.floor = batch[i].Version.Timestamp
			}
		}
		w.observeAll(s)
	}
	for i := range rounds {
		if w.renews { // first, while the dirty set has space for the value
			session := next("session", "renewed")
			apply(session)
			for range 2 {
				r := next("session", "renewed")
				r.Ends = int64(w.clock)
				r.Base = &session
				w.applied[r.Version.Dot] = r
				apply(r)
			}
		}
		superseded := next("a", "superseded")
		apply(next("a", fmt.Sprint("single ", i)))
		apply(superseded)
		apply(next("a", "twice"), next("b", "in a batch"), next("a", "again"), next("Dd", strings.Repeat("long ", 20)))
		apply(next("b", ""))
		w.drop(s)
		apply(next("kept", "value"))
		apply(next("kept", "")) // the checkpoint finds its tombstone
		apply(next("last", "in a directory of its own"))
		ends := next("ends", "by itself")
		ends.Ends = 7
		w.applied[ends.Version.Dot] = ends
		apply(ends)
		if s.checkpoints.run(s.checkpoint) == nil {
			w.saved = true
		}
		w.unite(s)
		w.save(s, fmt.Sprint("state ", w.clock))
		w.promise(s, "a", next("a", "promised").Version)
		w.promise(s, "new", next("new", "promised").Version)     // this one logs a horizon
		w.promise(s, "covered", next("new", "promised").Version) // and this one is only in memory
	}
}

// promise makes s promise to accept no record of key below b.
func (w *witness) promise(s *Store, key string, b version.Version) {
	delete(w.applied, b.Dot)
	if _, err := s.Promise(key, b); err == nil {
		w.promises[key] = b
	}
}

// drop drops all tombstones of s.
func (w *witness) drop(s *Store) {
	for key, v := range s.Tombstones() {
		w.dropped[key] = v
		done, err := s.Drop(key, v)
		if _, lookup := s.Lookup(key); done != errors.Is(lookup, replication.ErrNotFound) || done && err != nil {
			w.wrong = fmt.Errorf("drop %s at %v: %v, %w, then %w", key, v, done, err, lookup)
		}
	}
	w.observeAll(s)
}

// unite marks dots of other nodes, with a hole, as seen.
func (w *witness) unite(s *Store) {
	w.clock += 3
	dots := seen.Of(version.Dot{Origin: 1, Counter: uint64(w.clock)}, version.Dot{Origin: uint64(w.clock), Counter: 1})
	w.phase = uniting
	err := s.Unite(dots)
	w.phase = running
	if err == nil {
		w.dots.Union(dots)
	}
	w.observeAll(s)
}

func (w *witness) save(s *Store, state string) {
	w.states = append(w.states, state)
	if s.SaveState("roster", []byte(state)) == nil {
		w.state = len(w.states) - 1
	}
}

func (w *witness) observe(key string, v version.Version) {
	if v.Compare(w.minimum[key]) > 0 {
		w.minimum[key] = v
	}
}

// observeAll records everything that s returns now.
func (w *witness) observeAll(s *Store) {
	w.dots.Union(s.Seen())
	for key, meta := range s.Scan("") {
		w.observe(key, meta.Version)
	}
	if state, err := s.LoadState("roster"); err == nil && s.Writable() == nil {
		w.state = max(w.state, slices.Index(w.states, string(state)))
	}
}

// check returns an error if s, the store after the last crash, is inconsistent with the witness.
func (w *witness) check(s *Store) error {
	if w.wrong != nil {
		return w.wrong
	}
	if w.node == "" { // the first process may not have got as far as creating one
		w.node = s.NodeID()
	}
	if w.saved && s.snapshotSegment.Load() == 0 {
		return errors.New("open found no save")
	}
	if s.NodeID() != w.node {
		return fmt.Errorf("node id changed from %s to %s", w.node, s.NodeID())
	}
	for _, r := range w.applied {
		if err := w.checkKey(s, r.Key); err != nil {
			return err
		}
	}
	for key, b := range w.promises {
		if stands := s.promises.get(key); stands.Compare(b) < 0 {
			return fmt.Errorf("fence of %s is %v, after %v was promised", key, stands, b)
		}
	}
	has := s.Seen()
	if n := w.dots.Missing(has); n > 0 {
		return fmt.Errorf("seen set forgot %d dots: was %v, is %v", n, w.dots, has)
	}
	for d, r := range w.applied {
		current, err := s.Lookup(r.Key)
		if errors.Is(err, replication.ErrNotFound) && r.Version.Compare(w.dropped[r.Key]) <= 0 {
			continue
		}
		if has.Has(d) && (err != nil || current.Version.Compare(r.Version) < 0) {
			return fmt.Errorf("dot %v of %s is told but its record is not there: %v, %v", d, r.Key, current, err)
		}
	}
	state, err := s.LoadState("roster")
	if err != nil && (w.state >= 0 || !errors.Is(err, fs.ErrNotExist)) {
		return fmt.Errorf("state: %w", err)
	}
	if i := slices.Index(w.states, string(state)); err == nil && i < max(0, w.state) {
		return fmt.Errorf("state went back to %q (%d of %d)", state, i, w.state)
	}
	w.clock += 1000
	if floor, err := s.RegisterOrigin(uint64(w.clock)); err != nil || floor.Compare(w.floor) < 0 {
		return fmt.Errorf("clock floor is %v, %v, after %v was stamped", floor, err, w.floor)
	}
	return nil
}

func (w *witness) checkKey(s *Store, key string) error {
	r, err := s.Get(key)
	if errors.Is(err, replication.ErrNotFound) && w.minimum[key].Compare(w.dropped[key]) <= 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("get %s: %w", key, err)
	}
	if r.Version.Compare(w.minimum[key]) < 0 {
		return fmt.Errorf("%s went down from %v to %v", key, w.minimum[key], r.Version)
	}
	want := w.applied[r.Version.Dot]
	if want.Version != r.Version || want.Deleted != r.Deleted || want.Ends != r.Ends || !bytes.Equal(want.Value, r.Value) {
		return fmt.Errorf("%s: got %v, which was never written", key, r)
	}
	return nil
}

// machine runs a sequence of stores on a simulated disk, observed by a witness. It can be cloned
// before any disk step, to check the result of a crash at that moment.
type machine struct {
	*witness
	files *memFS
	steps int // so far, of changes and syncs
	// before, if not nil, is called before each step with its number, from 0. An error is that of
	// the step.
	before func(n int) error
	lies   func(step, phase) bool // which steps of which phase only pretend to succeed; nil: none

	segmentBytes int64
	fullFrom     int  // from this step on the disk is full
	unwritable   bool // some of the keys' files cannot be written or removed, although the disk works
}

// never is a step that no run reaches.
const never = 1 << 30

func newMachine(lies func(step, phase) bool) *machine {
	m := &machine{witness: newWitness(), lies: lies, fullFrom: never, segmentBytes: 1 << 10}
	m.use(newMemFS())
	return m
}

func (m *machine) use(files *memFS) {
	m.files = files
	files.on = m.doStep
}

// clone returns the machine as it is if its process is killed now.
func (m *machine) clone() *machine {
	c := new(*m)
	c.witness, c.before = m.witness.clone(), nil
	c.use(m.files.clone())
	return c
}

// doStep is called by files before each step and returns its error.
func (m *machine) doStep(s step) error {
	if m.unwritable && isUnwritable(s.name) {
		return syscall.EACCES
	}
	n := m.steps
	m.steps++
	if m.before != nil {
		if err := m.before(n); err != nil {
			return err
		}
	}
	if n >= m.fullFrom && m.files.needsRoom(s) {
		return syscall.ENOSPC
	}
	if m.lies != nil && m.lies(s, m.phase) {
		return errLie
	}
	return nil
}

// isUnwritable reports whether name is a file or directory that belongs to another user. That
// applies to a key that is overwritten, a key that is deleted and dropped, and a key that is alone
// in its directory.
func isUnwritable(name string) bool {
	dir := path.Dir(keyPath("last"))
	return name == keyPath("Dd") || name == keyPath("b") || name == dir
}

func (m *machine) open() (*Store, error) {
	m.phase = opening
	defer func() { m.phase = running }()
	if m.renews {
		if err := checkFormat(m.files); err != nil {
			return nil, err
		}
	}
	var log bytes.Buffer
	cfg := tiny(m.files)
	cfg.segmentBytes = m.segmentBytes
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Error})
	s, err := Open(cfg)
	if err == nil && strings.Contains(log.String(), "journal is corrupt") {
		err = fmt.Errorf("a crash was taken for damage: %s", &log)
	}
	if err == nil {
		m.checkOpened(s)
	}
	return s, err
}

// live runs a store until it is closed. If aside is not nil, it archives the data in between. It
// reports whether anything failed.
func (m *machine) live(aside *ArchiveOptions) (failed bool) {
	s, err := m.open()
	if err != nil {
		return true
	}
	m.node = s.NodeID()
	if aside == nil {
		m.run(s, 2)
	} else {
		m.run(s, 1)
		failed = s.Writable() != nil
		failed = m.setAside(s, *aside) != nil || failed
		if s, err = m.open(); err != nil {
			return true
		}
		m.run(s, 1)
	}
	return s.Close() != nil || s.Writable() != nil || failed
}

// checkCrash checks the store after a power cut at this moment, and after a kill followed by a
// later power cut. Each seed selects different surviving changes.
func (m *machine) checkCrash(seeds uint64) error {
	for seed := range seeds {
		if err := m.clone().checkPowerCut(seed); err != nil {
			return fmt.Errorf("step %d, seed %d: %w", m.steps, seed, err)
		}
		killed := m.clone()
		if err := killed.checkKill(seed); err != nil {
			return fmt.Errorf("step %d, seed %d: after kill: %w", m.steps, seed, err)
		}
		if err := killed.checkPowerCut(seed); err != nil {
			return fmt.Errorf("step %d, seed %d: after kill and restart: %w", m.steps, seed, err)
		}
	}
	return nil
}

// checkKill runs a store after the previous one was killed. It checks first, because the syncs of
// further writes would cover earlier ones.
func (m *machine) checkKill(seed uint64) error {
	s, err := m.open()
	if err != nil {
		return err
	}
	m.observeAll(s)
	if seed%2 == 0 {
		if err := m.check(s); err != nil {
			return err
		}
	}
	if seed%4 > 1 {
		m.run(s, 1)
	}
	return nil
}

// checkPowerCut cuts the power and checks the store afterwards.
func (m *machine) checkPowerCut(seed uint64) error {
	m.use(m.files.cut(seed + uint64(m.steps)<<8))
	s, err := m.open()
	if err != nil {
		return fmt.Errorf("open after power cut: %w", err)
	}
	if err := m.check(s); err != nil {
		return fmt.Errorf("after power cut: %w", err)
	}
	return s.Close()
}

// fault describes the failures in a run, apart from crashes.
type fault struct {
	err        error           // the error of one step; nil if none fails
	after      bool            // the error comes after the step has taken effect
	unwritable bool            // see machine
	renews     bool            // see witness
	aside      *ArchiveOptions // if not nil, the data is archived, and only crashes and errors since then count
}

// sweep simulates a crash before each step of a run. If f has an error, it instead fails each step
// in turn, and crashes afterwards. It returns the number of steps and the first violation.
func sweep(f fault, seeds uint64, lies func(step, phase) bool) (steps int, err error) {
	m := newMachine(lies)
	m.unwritable = f.unwritable
	m.renews = f.renews
	first := 0
	m.before = func(n int) error {
		if f.aside != nil && steps == 0 && m.phase != leaving {
			first = n + 1
			return nil
		}
		steps++
		if f.err == nil && err == nil {
			err = m.checkCrash(seeds)
		}
		return nil
	}
	m.live(f.aside)
	if f.err == nil {
		return steps, cmp.Or(err, m.checkCrash(seeds))
	}
	for failing := first; failing < first+steps; failing++ {
		m, reached := newMachine(lies), false
		m.unwritable = f.unwritable
		m.renews = f.renews
		m.before = func(n int) error {
			reached = reached || n == failing
			switch {
			case n != failing:
				return nil
			case f.after:
				return lateError{f.err}
			}
			return f.err
		}
		// The number of retries for an unwritable file depends on timing, so a run may be shorter.
		if !m.live(f.aside) && reached && !volume.IsFull(f.err) {
			return steps, fmt.Errorf("nobody noticed that step %d failed with %w", failing, f.err)
		}
		if err := m.checkCrash(seeds); err != nil {
			return steps, fmt.Errorf("after step %d failed with %w: %w", failing, f.err, err)
		}
	}
	return steps, nil
}

// The system tier repeats this sweep with disk errors, archives and missing syncs.
func TestACrashAtAnyStepLosesNothingAcknowledgedOrRead(t *testing.T) {
	t.Parallel()
	if steps, err := sweep(fault{}, 5, nil); err != nil || steps < 100 {
		t.Errorf("got %v after %d steps, want a run of 100 at least", err, steps)
	}
}

func TestACrashAtAnyStepLosesNoRenewal(t *testing.T) {
	t.Parallel()
	if steps, err := sweep(fault{renews: true}, 2, nil); err != nil || steps < 100 {
		t.Errorf("got %v after %d steps, want a run of 100 at least", err, steps)
	}
}

// The entry is the last one in its segment. The next segment exists, with either the length that
// the new process uses or a different one.
func TestUnsyncedEntryIsDurableOnceItIsRead(t *testing.T) {
	for _, segment := range []int64{1 << 10, 2 << 10} {
		for seed := range uint64(20) {
			files, s := openTiny(t)
			apply(t, s, put("a", 1, "v"))
			must(t, s.journal.Prepare())
			files.killBefore(isStep("sync", "journal/0*"))
			if o := s.Apply([]replication.Record{put("a", 2, "v")})[0]; o.Err == nil {
				t.Fatal("a dead process acknowledged a write")
			}
			files.on = nil
			files = files.kill()
			cfg := tiny(files)
			cfg.segmentBytes = segment
			told, err := mustOpen(t, cfg).Lookup("a")
			if err != nil {
				t.Fatal(err)
			}
			got, err := mustOpen(t, tiny(files.cut(seed))).Lookup("a")
			if err != nil || got.Version.Compare(told.Version) < 0 {
				t.Fatalf("segments of %d bytes, seed %d: got %v, %v, after %v was told", segment, seed, got.Version, err, told.Version)
			}
		}
	}
}

// The process that prepared the segment died before it synced the name, and the next process has no
// reason to prepare another.
func TestSegmentWithAnUnsyncedNameIsDurableOnceItIsWrittenTo(t *testing.T) {
	for seed := range uint64(20) {
		files, s := openTiny(t)
		apply(t, s, put("a", 1, "v"))
		files.killBefore(isStep("syncdir", journalDir))
		if err := s.journal.Prepare(); err == nil {
			t.Fatal("there was nothing to prepare")
		}
		files.on = nil
		files = files.kill()
		s = mustOpen(t, tiny(files))
		_, first := s.journal.Segments()
		n := 1
		for current := first; current == first; _, current = s.journal.Segments() {
			n++
			apply(t, s, put("a", n, "a value of some length"))
		}
		got, err := mustOpen(t, tiny(files.cut(seed))).Lookup("a")
		if err != nil || got.Version != at(n) {
			t.Fatalf("seed %d: got %v, %v, want %v, which was acknowledged", seed, got.Version, err, at(n))
		}
	}
}

// There is no snapshot and no journal, and the process that wrote the file died before its first
// checkpoint.
func TestRecordThatIsOnlyInItsFileIsDurableOnceItIsRead(t *testing.T) {
	for seed := range uint64(20) {
		files, s := openTiny(t)
		apply(t, s, put("a", 1, "v"))
		must(t, s.flushing.run(s.flush))
		files = files.kill()
		lost := newDir()
		files.root.names[journalDir], files.root.durable[journalDir] = lost, lost
		told, err := mustOpen(t, tiny(files)).Lookup("a")
		if err != nil {
			t.Fatal(err)
		}
		got, err := mustOpen(t, tiny(files.cut(seed))).Get("a")
		if err != nil || got.Version != told.Version {
			t.Fatalf("seed %d: got %v, %v, after %v was told", seed, got.Version, err, told.Version)
		}
	}
}

// An old copy may lack some directories.
func TestDirectoryThatIsMissingIsDurableOnceItIsWrittenTo(t *testing.T) {
	for seed := range uint64(20) {
		files, s := openTiny(t)
		for n := range snapshotFileNames {
			apply(t, s, put("a", n+1, "v"))
			must(t, s.checkpoints.run(s.checkpoint))
		}
		must(t, s.Close())
		files = files.cut(seed)
		delete(files.root.names, journalDir)
		delete(files.root.durable, journalDir)
		apply(t, mustOpen(t, tiny(files)), put("a", 9, "v"))
		got, err := mustOpen(t, tiny(files.cut(seed))).Lookup("a")
		if err != nil || got.Version != at(9) {
			t.Fatalf("seed %d: got %v, %v, want %v, which was acknowledged", seed, got.Version, err, at(9))
		}
	}
}
