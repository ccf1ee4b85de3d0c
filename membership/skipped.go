package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/protocol7/snakes/membership/internal/formation"
)

// skippedState is the name under which Storage keeps the skipped seeds, while there are any.
const skippedState = "skipped-seeds"

// skippedSeeds durably records the seeds that were silent when this node formed its cluster.
type skippedSeeds struct {
	storage Storage
	mu      sync.Mutex // serializes changes
	seeds   atomic.Pointer[formation.Failures]
}

// load must be called first. After an error, there are no skipped seeds.
func (s *skippedSeeds) load(storage Storage) error {
	s.storage = storage
	s.seeds.Store(new(formation.Failures))
	saved, err := storage.LoadState(skippedState)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(saved, s.seeds.Load())
}

// change saves the seeds that next returns for the current ones.
func (s *skippedSeeds) change(next func(formation.Failures) formation.Failures) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	seeds := next(*s.seeds.Load())
	switch {
	case slices.Equal(seeds, *s.seeds.Load()):
	case len(seeds) == 0:
		err = s.storage.RemoveState(skippedState)
	default:
		saved, _ := json.Marshal(seeds) // cannot fail for strings
		err = s.storage.SaveState(skippedState, saved)
	}
	if err != nil {
		return fmt.Errorf("save the skipped seeds: %w", err)
	}
	s.seeds.Store(&seeds)
	return nil
}

// addresses returns Snapshot.SkippedSeeds. It omits enrolled nodes, which the next round of dialing clears.
func (s *skippedSeeds) addresses(members []Member) (addresses []string) {
	for _, seed := range *s.seeds.Load() {
		if !slices.ContainsFunc(members, func(m Member) bool { return m.Enrolled && m.Address == seed.Address }) {
			addresses = append(addresses, seed.Address)
		}
	}
	return addresses
}
