package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/protocol7/snakes/membership/roster"
)

// foundersState is the name of the saved founders. It exists only while the cluster is forming.
const foundersState = "founders"

// founders is the number of nodes that bootstrap a cluster together. The roster starts with one of
// them, whose disk alone would be a quorum, so the cluster is forming until a majority has joined.
type founders struct {
	Cluster string `json:"cluster"`
	Count   int    `json:"count"`
}

// awaited returns the number of members that r still lacks. f may be nil.
func (f *founders) awaited(r roster.Roster) int {
	if f == nil || f.Cluster != r.Cluster {
		return 0
	}
	return max(0, f.Count/2+1-len(r.Members()))
}

// enterCluster replaces the roster before by r, the roster of a cluster with the founders f.
func (j *joiner) enterCluster(before, r roster.Roster, f *founders) error {
	if f.awaited(r) > 0 {
		saved, _ := json.Marshal(f) // cannot fail: a string and a number
		if err := j.cfg.Storage.SaveState(foundersState, saved); err != nil {
			return fmt.Errorf("save the number of founders: %w", err)
		}
		j.founders.Store(f)
	}
	return j.ledger.Join(before, r)
}

// loadFounders resumes the wait after a restart. Starting without seeds overrides it.
func (j *joiner) loadFounders() error {
	saved, err := j.cfg.Storage.LoadState(foundersState)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case !j.cfg.hasSeeds():
		return j.cfg.Storage.RemoveState(foundersState)
	}
	f := new(founders)
	if err == nil {
		err = json.Unmarshal(saved, f)
	}
	if err != nil {
		return fmt.Errorf("load the state %q: %w", foundersState, err)
	}
	j.founders.Store(f)
	return nil
}

// forgetFounders ends the wait permanently once the cluster has formed, so that it may shrink later.
func (j *joiner) forgetFounders() {
	f := j.founders.Load()
	if r := j.ledger.Roster(); f == nil || f.Cluster != r.Cluster || f.awaited(r) > 0 {
		return
	}
	if err := j.cfg.Storage.RemoveState(foundersState); err != nil {
		j.logger.Debug("cannot record that the cluster has formed", "error", err)
		return // the next call retries
	}
	j.founders.Store(nil)
	j.view.refresh()
}
