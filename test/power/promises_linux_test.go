//go:build system

package power

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/volume"
)

// TestAPowerCutBreaksNoPromise cuts the power while a store makes promises, most of them without a
// sync of their own. Afterwards the store must reject a record just below each promise.
func TestAPowerCutBreaksNoPromise(t *testing.T) {
	v := volume.New(t, volume.Kind{Type: "ext4", Mount: late.options}, volumeBytes)
	random := rand.New(rand.NewPCG(*seed, 0))
	s := openStore(t, v.Dir)
	total := 0
	for round := range 10 {
		var below []replication.Record
		for end := time.Now().Add(time.Duration(300+random.IntN(400)) * time.Millisecond); time.Now().Before(end); {
			key := fmt.Sprintf("r%dk%d", round, len(below))
			ballot := version.Version{Origin: 1, Counter: uint64(total + 1)}
			ballot.Wall = time.Now().UnixNano()
			if _, err := s.Promise(key, ballot); err == nil {
				ballot.Wall--
				below = append(below, replication.Record{Key: key, Version: ballot})
				total++
			} else if !errors.Is(err, replication.ErrFenced) { // by the horizon of the last round
				t.Fatal(err)
			}
			time.Sleep(100 * time.Microsecond) // limits the number of keys
		}
		err := v.Cut()
		_ = s.Close() // its disk has failed
		if err := errors.Join(err, v.Restore()); err != nil {
			t.Fatal(err)
		}
		s = openStore(t, v.Dir)
		for i, o := range s.Apply(below) {
			if !errors.Is(o.Err, replication.ErrFenced) {
				t.Fatalf("round %d: promise %d of %d was broken: %v", round, i, len(below), o.Err)
			}
		}
	}
	if err := s.Close(); err != nil || total == 0 {
		t.Errorf("%d promises, and Close returned %v", total, err)
	}
}
