package model

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication"
)

type changeFunc = func(replication.Record) (replication.Record, bool)

// lateRounds lets an update join another one whose promise requests have already been sent. All
// updates must write.
type lateRounds struct {
	mu   sync.Mutex // guards open and its changes
	open *lateRound // has not seen the current record yet
}

type lateRound struct {
	changes []changeFunc
	done    chan struct{}
	err     error
}

func (l *lateRounds) update(p *process, key string, change changeFunc) error {
	l.mu.Lock()
	if round := l.open; round != nil {
		round.changes = append(round.changes, change)
		l.mu.Unlock()
		<-round.done
		return round.err
	}
	round := &lateRound{changes: []changeFunc{change}, done: make(chan struct{})}
	l.open = round
	l.mu.Unlock()
	shut := func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.open == round {
			l.open = nil
		}
	}
	defer close(round.done)
	defer shut()
	calls := 0
	// Shared rounds use the result of the first call. An explicit count keeps the update out of them.
	level := replication.Level(len(p.View().Rosters[0])/2 + 1)
	_, round.err = p.Update(context.Background(), key, level, func(r replication.Record) (replication.Record, bool) {
		if calls++; calls == 1 { // the coordinator only checks whether the update is a no-op
			return r, true
		}
		shut()
		for _, change := range round.changes {
			r, _ = change(r)
		}
		return r, true
	})
	return round.err
}

// blindProbes reports that peers have no record of the keys in a probe.
type blindProbes struct{ replication.Peers }

// BeginLookupAll implements replication.Peers.
func (b blindProbes) BeginLookupAll(id string, keys []string, answer func([]replication.Outcome, error)) replication.Call {
	return b.Peers.BeginLookupAll(id, keys, func(outcomes []replication.Outcome, err error) {
		answer(make([]replication.Outcome, len(outcomes)), err)
	})
}

// earlyRivals reports each record that supersedes a write as an early write, after which the
// coordinator sends the write again with a new version.
type earlyRivals struct{ replication.Peers }

// BeginWrite implements replication.Peers.
func (e earlyRivals) BeginWrite(
	id string, records []replication.Record, until time.Time, answer func([]replication.Outcome, error),
) replication.Call {
	return e.Peers.BeginWrite(id, records, until, func(outcomes []replication.Outcome, err error) {
		outcomes = slices.Clone(outcomes)
		for i, o := range outcomes {
			if v := o.Current.Version; o.Err == nil && v != records[i].Version {
				outcomes[i].Current.Version = v.Over(v, true)
			}
		}
		answer(outcomes, err)
	})
}

func withEarlyRivals(_ *process, cfg *replication.Config) { cfg.Peers = earlyRivals{cfg.Peers} }

// racingMutants each break linearizability in a way that only shows when different kinds of
// operations share a key.
var racingMutants = map[string]mutant{
	"update joins a round that has started":  {mix: &racing, joinsLate: true},
	"watch of a missing key ignores deletes": {mix: &watching, watchesExistence: true},
	"superseded write is stamped again":      {mix: &racing, config: withEarlyRivals},
	"probe ignores the versions of peers": {mix: &lagging, config: func(_ *process, cfg *replication.Config) {
		cfg.Peers = blindProbes{cfg.Peers}
	}},
}

func init() { maps.Copy(mutants, racingMutants) }
