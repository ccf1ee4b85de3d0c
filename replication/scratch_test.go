package replication_test

import (
	"bytes"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
)

// memoryScratch is a temporary file that is only appended to.
type memoryScratch struct {
	data     []byte
	isClosed atomic.Bool
}

func (f *memoryScratch) ReadAt(p []byte, offset int64) (int, error) {
	return bytes.NewReader(f.data).ReadAt(p, offset)
}

func (f *memoryScratch) WriteAt(p []byte, _ int64) (int, error) {
	f.data = append(f.data, p...)
	return len(p), nil
}

func (f *memoryScratch) Close() error {
	f.isClosed.Store(true)
	return nil
}

// scratchStore has one temporary file.
type scratchStore struct {
	storetest.Memory
	file   memoryScratch
	isFull atomic.Bool
}

func (s *scratchStore) CreateScratch() (replication.Scratch, error) { return &s.file, nil }

func (s *scratchStore) Writable() error {
	if s.isFull.Load() {
		return replication.ErrDiskFull
	}
	return nil
}

func TestStalledSnapshotReleasesAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := new(scratchStore)
		store.Apply([]replication.Record{record("k", strings.Repeat("v", 5<<20), at(1))})
		r := offersOf(t, store, paging{})
		snapshot := r.OpenSnapshot()
		defer snapshot.Close()
		snapshot.Freeze()
		r.Write([]replication.Record{record("k", "short", at(2))})
		time.Sleep(time.Minute) // a stall is harmless while there is space
		for range 10 {
			if _, err := snapshot.Get("k"); err != nil {
				t.Fatal(err)
			}
			store.isFull.Store(true)
			time.Sleep(5 * time.Second)
		}
		time.Sleep(10 * time.Second)
		if _, err := snapshot.Get("k"); !errors.Is(err, replication.ErrDiskFull) || !store.file.isClosed.Load() {
			t.Errorf("got %v, want ErrDiskFull and no temporary file", err)
		}
	})
}
