package model

import (
	"bytes"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// ballots are the versions for which a process has requested promises.
type ballots struct {
	mu sync.Mutex // guards of
	of map[version.Version]bool
}

func (b *ballots) add(v version.Version) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.of == nil {
		b.of = make(map[version.Version]bool)
	}
	b.of[withoutRoot(v)] = true
}

func (b *ballots) has(v version.Version) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.of[withoutRoot(v)]
}

// withoutRoot returns the part of a version that a ballot and its record have in common.
func withoutRoot(v version.Version) version.Version {
	v.Logical = 0
	return v
}

// isPlain reports whether r is an unconditional write of this process. isRepair reports whether r
// is a write of another process.
func (p *process) isPlain(r replication.Record) bool {
	return r.Version.Origin == p.origin && !p.ballots.has(r.Version)
}

func (p *process) isRepair(r replication.Record) bool { return r.Version.Origin != p.origin }

func (p *process) isProposal(r replication.Record) bool { return p.ballots.has(r.Version) }

// isCopy reports whether r rewrites the value of another record with a new version.
func (p *process) isCopy(r replication.Record) bool {
	if !p.ballots.has(r.Version) {
		return false
	}
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	for _, other := range p.w.records {
		if other.Key == r.Key && other.Version != r.Version && !r.Deleted && bytes.Equal(other.Value, r.Value) {
			return true
		}
	}
	return false
}

// force stores a record regardless of promises.
func (v *volume) force(r replication.Record) replication.Outcome {
	v.mu.Lock()
	defer v.mu.Unlock()
	current, err := v.Memory.Lookup(r.Key)
	if v.ended || err != nil && !errors.Is(err, replication.ErrNotFound) {
		return replication.Outcome{Err: replication.ErrReadOnly}
	}
	newer := r.Version.Compare(current.Version) > 0
	if newer {
		v.Revert(r)
		current = r.Meta()
	}
	_ = v.Memory.Unite(seen.Of(r.Version.Dot)) // it does not fail
	v.durable(r, newer)
	return replication.Outcome{Current: current}
}

// unfenced makes peers store some records regardless of their promises.
type unfenced struct {
	replication.Peers
	p    *process
	some func(p *process, r replication.Record) bool
}

// BeginWrite implements replication.Peers.
func (u unfenced) BeginWrite(
	id string, records []replication.Record, until time.Time, answer func([]replication.Outcome, error),
) replication.Call {
	return u.Peers.BeginWrite(id, records, until, func(outcomes []replication.Outcome, err error) {
		to := u.p.w.running(id)
		for i := range outcomes {
			if errors.Is(outcomes[i].Err, replication.ErrFenced) && u.some(u.p, records[i]) && to != nil {
				outcomes[i] = to.volume.force(records[i])
			}
		}
		answer(outcomes, err)
	})
}

// forcedStore is unfenced for the process's own store.
type forcedStore struct {
	replication.Store
	p    *process
	some func(p *process, r replication.Record) bool
}

// Apply implements replication.Store.
func (s forcedStore) Apply(records []replication.Record) []replication.Outcome {
	outcomes := s.Store.Apply(records)
	for i := range outcomes {
		if errors.Is(outcomes[i].Err, replication.ErrFenced) && s.some(s.p, records[i]) {
			outcomes[i] = s.p.volume.force(records[i])
		}
	}
	return outcomes
}

// newerFirst is a store that reports a record as superseded even if a promise rejects it.
type newerFirst struct {
	replication.Store
	p *process
}

// Apply implements replication.Store.
func (s newerFirst) Apply(records []replication.Record) []replication.Outcome {
	outcomes := s.Store.Apply(records)
	for i := range outcomes {
		if !outcomes[i].Current.Version.IsZero() {
			outcomes[i].Err = nil
			s.p.volume.durable(records[i], false)
		}
	}
	return outcomes
}

// unagreed acknowledges the rewrite of a record without sending it.
type unagreed struct {
	replication.Peers
	p *process
}

// BeginWrite implements replication.Peers.
func (u unagreed) BeginWrite(
	id string, records []replication.Record, until time.Time, answer func([]replication.Outcome, error),
) replication.Call {
	if !u.p.isCopy(records[0]) {
		return u.Peers.BeginWrite(id, records, until, answer)
	}
	answer([]replication.Outcome{{Current: records[0].Meta()}}, nil)
	return begun{func(error) {}}
}

// silent omits the replica's current record from the response to a promise.
type silent struct{ replication.Peers }

// BeginPromises implements replication.Peers.
func (s silent) BeginPromises(id string, requests []replication.PromiseRequest, answer func([]replication.Outcome, error)) replication.Call {
	return s.Peers.BeginPromises(id, requests, func(outcomes []replication.Outcome, err error) {
		for i := range outcomes {
			outcomes[i].Current = replication.Meta{}
		}
		answer(outcomes, err)
	})
}

// lawless returns a mutation in which replicas accept the records that some selects, even if a
// promise forbids that.
func lawless(some func(p *process, r replication.Record) bool) func(p *process, cfg *replication.Config) {
	return func(p *process, cfg *replication.Config) {
		cfg.Store, cfg.Peers = forcedStore{cfg.Store, p, some}, unfenced{cfg.Peers, p, some}
	}
}

// fenceMutants leave out one rule of conditional writes each.
var fenceMutants = map[string]mutant{
	"plain writes ignore fences": {mix: &competing, config: lawless((*process).isPlain)},
	"repairs ignore fences":      {mix: &competing, config: lawless((*process).isRepair)},
	"proposals ignore fences":    {mix: &adding, config: lawless((*process).isProposal)},
	"promised without the record": {mix: &adding, config: func(_ *process, cfg *replication.Config) {
		cfg.Peers = silent{cfg.Peers}
	}},
	"unknown outcome taken for none": {mix: &adding, repeats: true},
	"promises lost in a power cut":   {mix: &rebooting, losesPromises: true},
	"newer is told before fenced": {mix: &crowding, config: func(p *process, cfg *replication.Config) {
		cfg.Store = newerFirst{cfg.Store, p}
	}},
	"refused without agreement": {mix: &competing, config: func(p *process, cfg *replication.Config) {
		cfg.Peers = unagreed{cfg.Peers, p}
	}},
}

func init() {
	maps.Copy(mutants, fenceMutants)
}
