package disk

import (
	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/replication"
)

// CreateScratch creates a temporary file in the data directory, which its Close or the next [Open]
// removes. Writes to the file fail while the disk has no space for values.
func (s *Store) CreateScratch() (replication.Scratch, error) {
	f, err := s.createScratch()
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (s *Store) createScratch() (scratchFile, error) {
	name := s.volume.StagedName("scratch")
	f, err := s.volume.FS.OpenFile(name, volume.CreateNew)
	return scratchFile{f, s, name}, err
}

type scratchFile struct {
	volume.File
	store *Store
	name  string
}

// WriteAt implements io.WriterAt.
func (f scratchFile) WriteAt(p []byte, offset int64) (int, error) {
	f.store.trimStaging()
	if err := f.store.Writable(); err != nil {
		return 0, err
	}
	// At a lower pressure, the shortage may only be unsynced journal writes, which the flusher resolves.
	if err := f.store.checkHeadroom(maxSpaceAge); err != nil && f.store.decideSpace(maxSpaceAge).Pressure > 1 {
		return 0, err
	}
	return f.File.WriteAt(p, offset)
}

// Close implements io.Closer.
func (f scratchFile) Close() error {
	defer f.store.volume.DiscardFile(f.name)
	return f.File.Close()
}
