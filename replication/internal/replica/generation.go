package replica

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
)

// The generation of a node's data is a number that increases whenever the data is discarded, like
// the generation of a Cassandra node. Reports from earlier generations are void. Peers therefore
// treat a node with a higher generation as new, and a lower generation reveals an old copy.
const (
	generationState = "life"
	// NextGenerationState names the State entry that must be kept when a node's data is discarded.
	NextGenerationState = "next-life"
)

// openGeneration returns the generation of the data that state belongs to. On the first start after
// the data was discarded, it adopts and saves the generation that PrepareDiscard prepared.
func openGeneration(state State) (uint64, error) {
	generation, err := loadGeneration(state, generationState)
	if !errors.Is(err, fs.ErrNotExist) {
		return generation, err
	}
	generation, err = loadGeneration(state, NextGenerationState)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil // the first generation is saved only by PrepareDiscard
	}
	if err != nil {
		return 0, err
	}
	return generation, saveGeneration(state, generationState, generation)
}

func saveGeneration(state State, name string, generation uint64) error {
	return state.SaveState(name, strconv.AppendUint(nil, generation, 10))
}

func loadGeneration(state State, name string) (uint64, error) {
	text, err := state.LoadState(name)
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(string(text), 10, 64)
}

// PrepareDiscard durably prepares for this node's data to be discarded. It has no effect until all State
// entries except NextGenerationState are removed. The next generation then starts, and the node's earlier
// reports become void.
func (m *SyncHistory) PrepareDiscard() error {
	m.mu.Lock()
	next := max(m.Generation, m.latestGeneration) + 1
	m.mu.Unlock()
	// Save the current generation first. If the data is kept after all, it must not be mistaken for
	// the next generation.
	err := saveGeneration(m.state, generationState, m.Generation)
	if err == nil {
		err = saveGeneration(m.state, NextGenerationState, next)
	}
	if err != nil {
		return fmt.Errorf("save the next generation of the data: %w", err)
	}
	return nil
}

// GenerationOf returns the highest generation that node id has reported.
func (m *SyncHistory) GenerationOf(id string) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[id]; p != nil {
		return p.generation
	}
	return 0
}

// recordOwnGeneration records the generation of this node's data that a peer remembers.
func (m *SyncHistory) recordOwnGeneration(generation uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latestGeneration = max(m.latestGeneration, generation)
}
