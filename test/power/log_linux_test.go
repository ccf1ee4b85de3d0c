//go:build system

package power

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/volume"
)

// openStore opens the store that a test has on a file system.
func openStore(t *testing.T, fileSystem string) *disk.Store {
	t.Helper()
	s, err := disk.Open(disk.Config{Dir: filepath.Join(fileSystem, "data"), CheckpointBytes: disk.MinCheckpointBytes})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestNothingIsToldThatAFailedLogLacks has ext4 give up its log while values are written that
// make the journal's files longer. Its syncs return success for a moment then, and in one of a
// hundred tries a store that believes them loses a value.
func TestNothingIsToldThatAFailedLogLacks(t *testing.T) {
	const tries = 300
	v := volume.New(t, volume.Kind{Type: "ext4", Mount: "errors=remount-ro"}, volumeBytes)
	s, value, told, lost := openStore(t, v.Dir), bytes.Repeat([]byte("long "), disk.MinCheckpointBytes/16/5), uint64(0), 0
	for range tries {
		failed := make(chan error)
		go func() {
			time.Sleep(rand.N(5 * time.Millisecond)) // any moment will do
			failed <- v.Forbid()
		}()
		for n := told + 1; ; n++ {
			at := version.Version{Timestamp: version.Timestamp{Wall: int64(n)}, Dot: version.Dot{Origin: 1, Counter: n}}
			if s.Apply([]replication.Record{{Key: "foo", Value: value, Version: at}})[0].Err != nil {
				break
			}
			told = n
		}
		err := <-failed
		_ = s.Close() // its disk has failed
		if err := errors.Join(err, v.Restore()); err != nil {
			t.Fatal(err)
		}
		s = openStore(t, v.Dir)
		if r, err := s.Get("foo"); told > 0 && (err != nil || r.Version.Counter < told) {
			lost++
			t.Logf("%d was told, and there is %d, %v", told, r.Version.Counter, err)
			told = r.Version.Counter
		} else {
			told = r.Version.Counter
		}
	}
	if lost > 0 {
		t.Errorf("lost a value in %d of %d tries", lost, tries)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if err := v.Cut(); err != nil { // no check follows then: it would find what ext4 left half done each time
		t.Error(err)
	}
}
