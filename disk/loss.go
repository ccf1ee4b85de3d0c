package disk

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"
)

// LossState is the name of the saved state (see [Store.SaveState]) that holds the result of
// [Store.Loss].
const LossState = "loss"

// maxPlaces is how many places are recorded for one loss.
const maxPlaces = 100

// Loss records that part of the journal was unreadable or corrupt when the store was opened.
// Acknowledged writes may be missing, and the seen set may lack dots that this node has reported to
// other nodes. The zero value means that there was no loss.
type Loss struct {
	// ID identifies the last loss. It does not change when the loss is accepted.
	ID string `json:"id"`
	// At is the time at which the loss was detected.
	At time.Time `json:"at"`
	// Places contains human-readable descriptions of the corrupt parts of the journal.
	Places []string `json:"places"`
	// Accepted reports whether [Store.AcceptLoss] was called.
	Accepted bool `json:"accepted"`
}

// Loss returns the most recent loss. It does no I/O.
func (s *Store) Loss() Loss {
	if l := s.loss.Load(); l != nil {
		return *l
	}
	return Loss{}
}

// AcceptLoss durably records that an operator has accepted the most recent loss. It returns the
// same errors as SaveState.
func (s *Store) AcceptLoss() error {
	l := s.Loss()
	if l.ID == "" || l.Accepted {
		return nil
	}
	l.Accepted = true
	return s.saveLoss(l)
}

func (s *Store) saveLoss(l Loss) error {
	text, err := json.Marshal(l)
	if err == nil {
		err = s.SaveState(LossState, text)
	}
	if err != nil {
		return fmt.Errorf("record possible data loss: %w", err)
	}
	s.loss.Store(&l)
	return nil
}

// loadLoss reads the loss that a previous process has recorded.
func (s *Store) loadLoss() error {
	text, err := s.LoadState(LossState)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var l Loss
	if err == nil {
		err = json.Unmarshal(text, &l)
	}
	// The recorded loss is unreadable, so assume a new one. Other nodes know which dots this node
	// has reported.
	if err != nil {
		return s.recordLoss(err)
	}
	s.loss.Store(&l)
	return nil
}

// recordLoss records damage of the journal, durably and before anything new is written, because the
// next process may find no trace of it. Until the next checkpoint, each process finds the same
// damage again, which is not another loss.
func (s *Store) recordLoss(damage error) error {
	l := s.Loss()
	place := damage.Error()
	if slices.Contains(l.Places, place) || len(l.Places) >= maxPlaces && !l.Accepted {
		return nil
	}
	if l.Accepted {
		l.Places = nil
	}
	return s.saveLoss(Loss{
		ID:     rand.Text(),
		At:     time.Now().UTC().Truncate(time.Second),
		Places: append(slices.Clip(l.Places), place),
	})
}
