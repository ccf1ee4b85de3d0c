//go:build system

package power

import (
	"errors"
	"fmt"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/volume"
)

// TestAPowerCutBehindFUSELosesNothingAcknowledged cuts the power of an idle store, so that no
// later sync compensates for a missing one. The cut follows a graceful restart and a write of a
// small state file.
func TestAPowerCutBehindFUSELosesNothingAcknowledged(t *testing.T) {
	v := volume.New(t, volume.Kind{Type: "ext4", Mount: late.options}, volumeBytes)
	m := newMirror(t, v.Dir)
	const keys = 200
	s := openStore(t, m.at)
	var err error
	for round := range 2 {
		var records []replication.Record
		for i := range keys {
			n := uint64(round*keys + i + 1)
			records = append(records, replication.Record{
				Key: fmt.Sprint("key", i), Value: fmt.Append(nil, round),
				Version: version.Version{
					Timestamp: version.Timestamp{Wall: int64(n)}, Dot: version.Dot{Origin: 1, Counter: n},
				},
			})
		}
		for _, o := range s.Apply(records) {
			err = errors.Join(err, o.Err)
		}
		err = errors.Join(err, s.Close())
		s = openStore(t, m.at)
	}
	for i := range 10 {
		err = errors.Join(err, s.SaveState("state", fmt.Append(nil, i)))
	}
	if err = errors.Join(err, v.Cut()); err != nil {
		t.Fatal(err)
	}
	_ = s.Close() // it has no disk
	if err := errors.Join(m.stopServer(), v.Restore(), m.startServer()); err != nil {
		t.Fatal(err)
	}
	s = openStore(t, m.at)
	lost := 0
	for i := range keys {
		if r, err := s.Get(fmt.Sprint("key", i)); err != nil || string(r.Value) != "1" {
			lost++
		}
	}
	state, err := s.LoadState("state")
	if lost > 0 || string(state) != "9" {
		t.Errorf("%d of %d values are lost, and the state is %q, %v, want 9", lost, keys, state, err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}
