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
	"github.com/protocol7/snakes/test/support/volume"
)

// openStore opens the test's store on the given file system.
func openStore(t *testing.T, fileSystem string) *disk.Store {
	t.Helper()
	s, err := disk.Open(disk.Config{Dir: filepath.Join(fileSystem, "data"), CheckpointBytes: disk.MinCheckpointBytes})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestAnAbortedExt4JournalLosesNothingAcknowledged aborts the ext4 journal while writes extend the
// store's journal files. Syncs still report success for a moment, and a store that trusts them
// loses a value in about one of a hundred tries.
func TestAnAbortedExt4JournalLosesNothingAcknowledged(t *testing.T) {
	const tries = 300
	v := volume.New(t, volume.Kind{Type: "ext4", Mount: "errors=remount-ro"}, volumeBytes)
	s := openStore(t, v.Dir)
	value := bytes.Repeat([]byte("long "), disk.MinCheckpointBytes/16/5)
	acknowledged := uint64(0)
	lost := 0
	for range tries {
		failed := make(chan error)
		go func() {
			time.Sleep(rand.N(5 * time.Millisecond)) // any moment will do
			failed <- v.Forbid()
		}()
		for n := acknowledged + 1; ; n++ {
			at := version.Version{Wall: int64(n), Origin: 1, Counter: n}
			if s.Apply([]replication.Record{{Key: "foo", Value: value, Version: at}})[0].Err != nil {
				break
			}
			acknowledged = n
		}
		err := <-failed
		_ = s.Close() // its disk has failed
		if err := errors.Join(err, v.Restore()); err != nil {
			t.Fatal(err)
		}
		s = openStore(t, v.Dir)
		if r, err := s.Get("foo"); acknowledged > 0 && (err != nil || r.Version.Counter < acknowledged) {
			lost++
			t.Logf("write %d was acknowledged, but the store has %d, %v", acknowledged, r.Version.Counter, err)
			acknowledged = r.Version.Counter
		} else {
			acknowledged = r.Version.Counter
		}
	}
	if lost > 0 {
		t.Errorf("lost a value in %d of %d tries", lost, tries)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if err := v.Cut(); err != nil { // skips fsck, which would report the effects of the aborted journal
		t.Error(err)
	}
}
