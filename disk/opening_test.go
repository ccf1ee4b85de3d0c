package disk

import (
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/replication"
)

// openWithProgress opens a directory, and returns the progress reports and the error of Open. An
// error from end aborts Open.
func openWithProgress(t *testing.T, dir string, end func(OpenProgress) error) (said []OpenProgress, err error) {
	t.Helper()
	s, err := Open(Config{Dir: dir, segmentBytes: 1 << 12, noGoroutines: true, Opening: func(o OpenProgress) error {
		if o.What == "snapshot of the index" {
			return nil
		}
		said = append(said, o)
		return end(o)
	}})
	if err == nil {
		closeAsKilled(t, s)
	}
	return said, err
}

func TestOpenReportsItsProgressAndCanBeStopped(t *testing.T) {
	dir := t.TempDir()
	s, err := Open(Config{Dir: dir, segmentBytes: 1 << 12, CheckpointBytes: 1 << 30, noGoroutines: true})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 200 {
		if out := s.Apply([]replication.Record{{Key: fmt.Sprint("key", i), Version: at(i + 1), Value: make([]byte, 100)}}); out[0].Err != nil {
			t.Fatal(out[0].Err)
		}
	}
	// So that the next process reads no files, although there was no checkpoint.
	must(t, s.flushing.run(s.flush))
	id := s.NodeID()
	closeAsKilled(t, s)

	said, err := openWithProgress(t, dir, func(OpenProgress) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	if last := said[len(said)-1]; len(said) < 5 || last.Done != last.Total || last.What != "journal" || last.Node != id {
		t.Errorf("got %d words, the last %+v, want one for each of several segments of the journal, and that it is done", len(said), last)
	}
	if !slices.IsSortedFunc(said, func(a, b OpenProgress) int { return int(a.Done - b.Done) }) {
		t.Errorf("got %+v, want it to go on and on", said)
	}

	enough := errors.New("enough")
	said, err = openWithProgress(t, dir, func(o OpenProgress) error {
		if o.Done == 2 {
			return enough
		}
		return nil
	})
	if !errors.Is(err, enough) || errors.Is(err, replication.ErrReadOnly) || len(said) != 3 {
		t.Errorf("ended at the third word: got %v after %d, want that it ended then, and nothing about the disk", err, len(said))
	}
	if _, err = openWithProgress(t, dir, func(OpenProgress) error { return nil }); err != nil {
		t.Errorf("after an Open that was ended: %v", err)
	}
}

// heldKeyFiles opens no key file before until is closed. until must be set before the first write.
type heldKeyFiles struct {
	volume.FS
	until <-chan struct{}
}

func (h *heldKeyFiles) OpenFile(name string, flag int) (volume.File, error) {
	if strings.HasPrefix(name, keysDir+"/") {
		<-h.until
	}
	return h.FS.OpenFile(name, flag)
}

// Writing the files would take longer than a supervisor waits before it kills the process.
func TestCloseLeavesTheFilesOfABurstToTheNextProcess(t *testing.T) {
	const keys = 3 * maxFilesAtClose
	cfg := Config{Dir: t.TempDir(), maxDirtyRecords: 1} // so that flushing has begun
	osFiles, err := volume.NewOSFS(cfg.Dir)
	must(t, err)
	held := &heldKeyFiles{FS: osFiles}
	cfg.fs = held
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	held.until = s.stop // a fast disk would otherwise keep up with the burst
	for from := 0; from < keys; from += maxBatch {
		batch := make([]replication.Record, maxBatch)
		for i := range batch {
			batch[i] = put(fmt.Sprintf("key%d", from+i), from+i+1, "value")
		}
		apply(t, s, batch...)
	}
	must(t, s.Close())
	if files, err := filepath.Glob(filepath.Join(cfg.Dir, keysDir, "*", "*")); err != nil || len(files) > keys-maxFilesAtClose {
		t.Errorf("Close returned with %d of %d files written, %v; want it not to wait for them", len(files), keys, err)
	}
	if s, err = Open(Config{Dir: cfg.Dir, noGoroutines: true}); err != nil {
		t.Fatal(err)
	}
	defer closeAsKilled(t, s)
	if r, err := s.Get("key7"); s.Len() != keys || err != nil || string(r.Value) != "value" {
		t.Errorf("the next process has %d of %d keys, and reads %q, %v", s.Len(), keys, r.Value, err)
	}
}

// The Go runtime would otherwise keep that memory for minutes.
func TestOpenReturnsFreedMemoryToTheSystem(t *testing.T) {
	files := newMemFS()
	s := mustOpen(t, Config{fs: files, segmentBytes: 1 << 20})
	graves := tombstones(manyKeys)
	apply(t, s, graves...)
	must(t, s.Close())
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	must(t, mustOpen(t, Config{fs: files, segmentBytes: 1 << 20}).Close())
	runtime.ReadMemStats(&after)
	if after.NumForcedGC == before.NumForcedGC { // debug.FreeOSMemory begins with one
		t.Errorf("nothing was given back of %d bytes that are idle", after.HeapIdle-after.HeapReleased)
	}
}
