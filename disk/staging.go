package disk

import (
	"errors"
	"sync"

	"github.com/protocol7/snakes/replication"
)

// stagingFreePercent is the part of the disk that the staging file must leave free for values.
const stagingFreePercent = 25

var errNoStaging = errors.New("the staging file is in use, or disk space is low")

// CreateStaging creates a temporary file for about size bytes of data that the caller can do without. Only one such
// file exists at a time. It never causes a shortage, because the store closes it as soon as disk space is low. Its
// reads and writes then fail.
func (s *Store) CreateStaging(size int64) (replication.Scratch, error) {
	if !s.canStage(size) {
		return nil, errNoStaging
	}
	scratch, err := s.createScratch()
	if err != nil {
		return nil, err
	}
	f := &stagingFile{scratchFile: scratch}
	if !s.staging.CompareAndSwap(nil, f) {
		return nil, errors.Join(errNoStaging, f.Close())
	}
	return f, nil
}

// canStage reports whether the staging file may grow by size bytes.
func (s *Store) canStage(size int64) bool {
	space := s.freeSpace.current(maxSpaceAge)
	need, _ := s.headroom()
	return s.volume.HasSpace() && space.Free >= need+uint64(size)+space.Size/100*stagingFreePercent
}

// trimStaging closes the staging file if its space may soon be needed.
func (s *Store) trimStaging() {
	if f := s.staging.Load(); f != nil && !s.canStage(0) {
		closeQuietly(f)
		s.freeSpace.invalidate()
	}
}

type stagingFile struct {
	scratchFile
	mu sync.Mutex // keeps Close from releasing the descriptor during a sync
}

// WriteAt implements io.WriterAt. It syncs, because commits would stall while the kernel writes a large backlog.
func (f *stagingFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.scratchFile.WriteAt(p, offset)
	if err != nil {
		return n, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return n, f.Sync()
}

// Close implements io.Closer.
func (f *stagingFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.store.staging.CompareAndSwap(f, nil)
	return f.scratchFile.Close()
}
