package disk

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"maps"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/replication"
)

// needsRoom reports whether a step needs more disk space.
func (m *memFS) needsRoom(s step) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, _, _ := m.find(s.name)
	switch s.op {
	case "create", "mkdir", "rename":
		return n == nil
	case "write":
		return n == nil || s.end > len(n.data)
	}
	return false
}

// newRoomyMachine returns a machine whose journal has space for many calls of RegisterOrigin on a full disk.
func newRoomyMachine() *machine {
	m := newMachine(nil)
	m.segmentBytes = 8 << 10
	return m
}

// liveOnFullDisk runs three processes in sequence, and returns any violation.
func (m *machine) liveOnFullDisk() error {
	for range 3 {
		s, err := m.open()
		if m.node == "" && volume.IsFull(err) { // a new store cannot be created on a full disk
			return nil
		}
		if err != nil {
			return fmt.Errorf("open: %w", err)
		}
		if err := m.check(s); err != nil {
			return err
		}
		m.run(s, 2)
		seen, metas, unwritable := s.Seen(), maps.Collect(s.Scan("")), s.Writable()
		if err := s.Close(); err != nil || errors.Is(unwritable, replication.ErrReadOnly) {
			return fmt.Errorf("close: %w, after %w", err, unwritable)
		}
		if s, err = m.open(); err != nil {
			return fmt.Errorf("open again: %w", err)
		}
		if got := maps.Collect(s.Scan("")); !s.Seen().Equal(seen) || !maps.Equal(got, metas) {
			return fmt.Errorf("opened again: got %v, seen %v, want %v, seen %v", got, s.Seen(), metas, seen)
		}
		if err := s.Close(); err != nil {
			return fmt.Errorf("close again: %w", err)
		}
	}
	return nil
}

// checkFullDisk checks the store after a kill, after a power cut, and finally with free space
// again.
func (m *machine) checkFullDisk(seed uint64) error {
	m.fullFrom = 0
	for _, after := range []string{"kill", "power cut", "room"} {
		switch after {
		case "kill":
			m.use(m.files.kill())
		case "power cut":
			m.use(m.files.cut(seed + uint64(m.steps)<<8))
		case "room":
			m.use(m.files.kill())
			m.fullFrom = never
		}
		s, err := m.open()
		if m.node == "" && volume.IsFull(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("open after %s: %w", after, err)
		}
		m.observeAll(s)
		// Check first, because the syncs of further writes would cover earlier ones.
		if after == "kill" && seed > 0 {
			continue
		}
		if err := m.check(s); err != nil {
			return fmt.Errorf("after %s: %w", after, err)
		}
		if after == "room" {
			m.run(s, 1)
			return errors.Join(s.Writable(), m.check(s), s.Close())
		}
	}
	return nil
}

// stepsThatNeedRoom runs the processes on a disk that is never full. It returns the steps that
// would fail on a full disk, and the total number of steps.
func stepsThatNeedRoom(t *testing.T) (need []int, all int) {
	t.Helper()
	m := newRoomyMachine()
	m.lies = func(s step, _ phase) bool {
		if m.files.needsRoom(s) {
			need = append(need, m.steps-1)
		}
		return false
	}
	must(t, m.liveOnFullDisk())
	if len(need) < 100 {
		t.Fatalf("%d of %d steps need room, want 100 at least", len(need), m.steps)
	}
	return need, m.steps
}

// TestFullJournalOnAFullDiskRefusesWritesAndIsKept uses up all space, with dots that need space
// only in the journal, and with some restarts.
func TestFullJournalOnAFullDiskRefusesWritesAndIsKept(t *testing.T) {
	files := newMemFS()
	var log bytes.Buffer
	cfg := tiny(files)
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
	s := mustOpen(t, cfg)
	apply(t, s, put("a", 1000, "newest"))
	files.on = failsWith(syscall.ENOSPC, files.needsRoom)
	restart := func() {
		t.Helper()
		before := s.Seen()
		must(t, s.Close())
		if got := strings.Count(log.String(), "disk is full"); got > 1 {
			t.Errorf("got %d warnings from one process, want 1 at most:\n%s", got, &log)
		}
		log.Reset()
		s = mustOpen(t, cfg)
		if got := s.Seen(); !got.Equal(before) {
			t.Fatalf("seen after a restart: got %v, want %v", got, before)
		}
		checkValue(t, s, "get", "a", "newest")
	}
	noted := 0
	for n := 100; n < 900; n++ {
		if n%5 == 0 {
			restart()
		}
		err := s.Apply([]replication.Record{put("a", n, "superseded")})[0].Err
		if err != nil {
			if !errors.Is(err, replication.ErrDiskFull) || errors.Is(err, replication.ErrReadOnly) {
				t.Errorf("full journal: got %v, want ErrDiskFull", err)
			}
			break
		}
		noted++
	}
	if noted < 5 || noted > 100 {
		t.Errorf("%d versions were noted in a segment or two", noted)
	}
	for origin := uint64(50); ; origin++ { // RegisterOrigin succeeds until there is no space left at all
		restart()
		if origin > 50+100 {
			t.Fatal("the journal took more entries than it has room for, so it lost some")
		}
		if _, err := s.RegisterOrigin(origin); err != nil {
			if !errors.Is(err, replication.ErrDiskFull) || errors.Is(err, replication.ErrReadOnly) || origin < 52 {
				t.Errorf("begin with %d: got %v, want ErrDiskFull after a few", origin, err)
			}
			break
		}
	}
	restart()

	files.on = nil
	apply(t, s, put("a", 950, "superseded"), put("b", 951, "value"))
	restart()
	if !s.Seen().Has(at(950).Dot) || s.Writable() != nil {
		t.Errorf("with room again: got %v, %v", s.Seen(), s.Writable())
	}
}

// File systems that allocate space only at the sync report a full disk there.
func TestBallastThatFailsToSyncMeansDiskFull(t *testing.T) {
	files := newMemFS()
	files.on = failsWith(syscall.ENOSPC, isStep("sync", "tmp/*-reserve"))
	s := mustOpen(t, tiny(files))
	if o := s.Apply([]replication.Record{put("a", 1, "v")})[0]; !errors.Is(o.Err, replication.ErrDiskFull) || errors.Is(o.Err, replication.ErrReadOnly) {
		t.Errorf("without a reserve: got %v, want ErrDiskFull", o.Err)
	}
	files.on = nil
	apply(t, s, put("a", 1, "v"))
}

func TestPromisesNeedNoNewSpace(t *testing.T) {
	const segmentBytes = 32 << 10
	for _, usedBefore := range []int64{0, segmentBytes * 3 / 4} {
		synctest.Test(t, func(t *testing.T) {
			files := newMemFS()
			s := mustOpen(t, Config{fs: files, segmentBytes: segmentBytes})
			count := 0
			promise := func() {
				count++
				time.Sleep(promiseAhead) // so that no horizon covers it
				mustPromise(t, s, fmt.Sprintf("%0200d", count), count)
			}
			for usedBefore > 0 && (count == 0 || s.promises.journal.End().Offset < usedBefore) {
				promise()
			}
			apply(t, s, put("k", 1, "v"))
			must(t, s.flushRound())
			files.on = failsWith(syscall.ENOSPC, files.needsRoom)
			for range 50 { // almost half a segment
				promise()
			}
		})
	}
}

// A copy-on-write file system needs space even to overwrite the format file.
func TestHeadsAreStoredIfTheFormatFileNeedsSpace(t *testing.T) {
	files, s := openTiny(t)
	files.on = func(next step) error {
		if isStep("write", formatFile)(next) && s.volume.KeepsBallast() {
			return syscall.ENOSPC
		}
		return nil
	}
	apply(t, s, put(headKey, 1, "with the space of the ballast"))
	must(t, s.Close())

	s = mustOpen(t, tiny(files))
	files.on = failsWith(syscall.ENOSPC, isStep("write", formatFile))
	apply(t, s, put(headKey, 2, "with the mark of the previous process"))
	if o := s.Apply([]replication.Record{put(replication.ZeroHeadKey, 3, "v")})[0]; !errors.Is(o.Err, replication.ErrDiskFull) {
		t.Errorf("a head that needs a higher format: got %v, want ErrDiskFull", o.Err)
	}
}

func TestBallastCannotBeCompressed(t *testing.T) {
	files := newMemFS()
	mustOpen(t, Config{fs: files})
	content, err := files.ReadFile(volume.BallastFile)
	must(t, err)
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err = w.Write(content)
	must(t, errors.Join(err, w.Close()))
	if compressed.Len() < volume.DefaultBallastBytes {
		t.Errorf("got %d bytes, want at least %d", compressed.Len(), volume.DefaultBallastBytes)
	}
}
