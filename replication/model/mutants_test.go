package model

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

// mutant is a deliberate bug in the protocol. The zero mutant changes nothing.
type mutant struct {
	// config modifies the replication configuration of a node.
	config func(p *process, cfg *replication.Config)
	// hurried: a node leaves without handing over its data.
	hurried bool
	// impatient: members are added before those that were added last are synced as members.
	impatient bool
	// synced modifies whether a node announces that it is synced.
	synced func(synced bool) bool
	// change replaces the agreement on a change of the roster.
	change func(l *roster.Ledger, want func(roster.Roster) (roster.Change, bool))
	// repeats: clients treat an update with an unknown outcome as failed, and retry it.
	repeats bool
	// losesPromises: a crash loses the promises without leaving a horizon.
	losesPromises bool
	// joinsLate: an update joins another one that has already requested its promises.
	joinsLate bool
	// watchesExistence: a transaction on a missing key only checks that the key is still missing.
	watchesExistence bool
	// vacancy changes the roster change that vacates a seat.
	vacancy func(roster.Change) roster.Change
	// rewritesRemoved: a removed node writes the records that only it had, as for an old copy.
	rewritesRemoved bool
	// keepsReplicas: no replica is ever removed.
	keepsReplicas bool
	// keepsRemovedData: a removed node returns under a new id, but with its data.
	keepsRemovedData bool
	// heard is called after a node has merged another node's roster.
	heard func(p *process, k roster.Knowledge)

	// mix is the mix that exposes the bug soonest; nil means everything.
	mix *mix
}

// mutants are shortcuts that each look harmless. The mutants of the roster consensus are in
// membership/roster.
var mutants = map[string]mutant{
	"tombstone collected at once": {mix: &fleeting, config: func(_ *process, cfg *replication.Config) {
		cfg.TombstoneAge = 200 * time.Millisecond
	}},
	"left before others have it": {mix: &leaving, hurried: true},
	"live list used as N": {config: func(_ *process, cfg *replication.Config) {
		cfg.Members = changedView{cfg.Members, func(v *replication.View) {
			var live []string
			for _, member := range v.Members {
				if member.Live && len(v.Rosters) > 0 && slices.Contains(v.Rosters[0], member.ID) {
					live = append(live, member.ID)
				}
			}
			v.Rosters = [][]string{live}
		}}
	}},
	"blank node counted for reads": {
		mix: &relapsing, synced: func(bool) bool { return true },
		config: func(_ *process, cfg *replication.Config) { cfg.Peers = credulous{cfg.Peers} },
	},
	"old copy of a disk taken for the disk": {mix: &restoring, config: func(_ *process, cfg *replication.Config) {
		cfg.Peers = trusting{cfg.Peers}
	}},
	"replica that stamps its own time": {config: func(p *process, cfg *replication.Config) {
		cfg.Store = stamping{cfg.Store, p}
	}},
	"write acknowledged before it is durable": {config: func(p *process, cfg *replication.Config) {
		cfg.Store = hasty{cfg.Store, p}
	}},
	"read repair after the answer": {mix: &reading, config: func(p *process, cfg *replication.Config) {
		cfg.Peers = lateRepair{cfg.Peers, p}
	}},
	"answered 404 before the delete is stored": {mix: &expiring, config: func(p *process, cfg *replication.Config) {
		cfg.Peers = lateEnds{lateRepair{cfg.Peers, p}}
	}},
	"expired by a clock that is ahead": {mix: &expiring, config: func(p *process, cfg *replication.Config) {
		cfg.Store, cfg.Peers = early{cfg.Store}, timeless{cfg.Peers, p}
	}},
	"expired by the wall clock": {mix: &setting, config: func(p *process, cfg *replication.Config) {
		began := p.machine.now()
		cfg.Uptime = func() time.Duration { return uptime() + p.machine.now().Sub(began) - time.Since(began) }
	}},
	"members added before the last one is synced": {mix: &growing, impatient: true},
	"promotion without a majority": {mix: &growing, impatient: true, change: func(l *roster.Ledger, want func(roster.Roster) (roster.Change, bool)) {
		if change, wanted := want(l.Roster()); wanted {
			_ = l.Force(change) // after an error, the change is requested again
		}
	}},
	"roster merge that brings a removed id back": {heard: func(p *process, k roster.Knowledge) {
		mine := p.ledger.Roster()
		back := func(id string) bool { return mine.HasRemoved(id) && k.Roster.Has(id) }
		if slices.ContainsFunc(mine.Removed, back) && p.doomed.CompareAndSwap(false, true) {
			p.w.background.Go(func() { p.w.revive(p.machine, p, back) })
		}
	}},
}

// changedView is a Members that returns modified copies of the views.
type changedView struct {
	replication.Members
	change func(v *replication.View)
}

// View implements replication.Members.
func (m changedView) View() *replication.View {
	v := *m.Members.View()
	m.change(&v)
	return replication.NewView(v, nil)
}

// stamping is a store that assigns its own timestamps to the writes of other nodes.
type stamping struct {
	replication.Store
	p *process
}

// Apply implements replication.Store.
func (s stamping) Apply(records []replication.Record) []replication.Outcome {
	records = slices.Clone(records)
	outcomes := make([]replication.Outcome, len(records))
	for i, r := range records {
		given := r.Version
		if r.Version.Origin != s.p.origin {
			records[i].Version.Timestamp = s.p.clock.Next()
		}
		outcomes[i] = s.Store.Apply(records[i : i+1])[0]
		if outcomes[i].Current.Version == records[i].Version {
			outcomes[i].Current.Version = given // otherwise the coordinator would consider it superseded
		}
	}
	return outcomes
}

// hasty is a store that acknowledges records before they are durable.
type hasty struct {
	replication.Store
	p *process
}

// Apply implements replication.Store.
func (s hasty) Apply(records []replication.Record) []replication.Outcome {
	s.p.w.background.Go(func() { s.Store.Apply(records) })
	outcomes := make([]replication.Outcome, len(records))
	for i, r := range records {
		outcomes[i].Current = r.Meta()
		if held, err := s.Lookup(r.Key); err == nil && held.Version.Compare(r.Version) > 0 {
			outcomes[i].Current = held
		}
	}
	return outcomes
}

// credulous reads keys from nodes that are not synced. It also delays pulls, so that nodes stay
// blank for longer.
type credulous struct{ replication.Peers }

// OpenPull implements replication.Peers.
func (c credulous) OpenPull(ctx context.Context, id string, mine *seen.Set) (replication.Pull, error) {
	if err := sleep(ctx, 3*time.Second); err != nil {
		return replication.Pull{}, err
	}
	return c.Peers.OpenPull(ctx, id, mine)
}

// BeginLookup implements replication.Peers.
func (c credulous) BeginLookup(id, key string, answer func(replication.Meta, error)) replication.Call {
	return c.BeginFetch(id, key, func(r replication.Record, err error) { answer(r.Meta(), err) })
}

// BeginLookupAll implements replication.Peers. The model reads one key at a time.
func (c credulous) BeginLookupAll(id string, keys []string, answer func([]replication.Outcome, error)) replication.Call {
	if len(keys) > 1 {
		return c.Peers.BeginLookupAll(id, keys, answer)
	}
	return c.BeginLookup(id, keys[0], func(current replication.Meta, err error) {
		if err == nil || errors.Is(err, replication.ErrNotFound) {
			answer([]replication.Outcome{{Current: current, Err: err}}, nil)
		} else {
			answer(nil, err)
		}
	})
}

// trusting hides the node's earlier reports from it, so that it cannot detect an old copy of its
// data.
type trusting struct{ replication.Peers }

// Exchange implements replication.Peers.
func (t trusting) Exchange(ctx context.Context, id string, mine replication.Status) (replication.Status, error) {
	theirs, err := t.Peers.Exchange(ctx, id, mine)
	theirs.PastReportsGeneration = 0
	if theirs.PastReports != nil {
		theirs.PastReports = new(seen.Set)
	}
	return theirs, err
}

// lateRepair acknowledges read repairs, which are the writes of other processes, before it sends
// them.
type lateRepair struct {
	replication.Peers
	p *process
}

// BeginWrite implements replication.Peers.
func (l lateRepair) BeginWrite(
	id string, records []replication.Record, until time.Time, answer func([]replication.Outcome, error),
) replication.Call {
	if records[0].Version.Origin == l.p.origin {
		return l.Peers.BeginWrite(id, records, until, answer)
	}
	return l.late(id, records, until, answer)
}

func (l lateRepair) late(id string, records []replication.Record, until time.Time, answer func([]replication.Outcome, error)) replication.Call {
	outcomes := make([]replication.Outcome, len(records))
	for i, r := range records {
		outcomes[i].Current = r.Meta()
	}
	l.p.w.background.Add(1)
	answer(outcomes, nil)
	return l.Peers.BeginWrite(id, records, until, func([]replication.Outcome, error) { l.p.w.background.Done() }) // nobody waits for it
}

// lateEnds acknowledges the tombstones of expired values before it sends them.
type lateEnds struct{ lateRepair }

// BeginWrite implements replication.Peers.
func (l lateEnds) BeginWrite(
	id string, records []replication.Record, until time.Time, answer func([]replication.Outcome, error),
) replication.Call {
	if r := records[0]; r.Deleted && r.Version.Logical%2 == 1 {
		return l.late(id, records, until, answer)
	}
	return l.Peers.BeginWrite(id, records, until, answer)
}

// early is a store that reports values as expired one second early, which removes the safety
// margin.
type early struct{ replication.Store }

// ScanExpiring implements replication.Store.
func (e early) ScanExpiring(by int64) iter.Seq2[string, replication.Meta] {
	return e.Store.ScanExpiring(by + time.Second.Milliseconds())
}

// timeless ignores the clocks of other nodes.
type timeless struct {
	replication.Peers
	p *process
}

// Exchange implements replication.Peers.
func (t timeless) Exchange(ctx context.Context, id string, mine replication.Status) (replication.Status, error) {
	theirs, err := t.Peers.Exchange(ctx, id, mine)
	theirs.Wall = t.p.machine.now()
	return theirs, err
}

// revive restarts a node with a saved roster of which some ids are not removed.
func (w *world) revive(m *machine, p *process, back func(id string) bool) {
	m.lifecycle.Lock()
	defer m.lifecycle.Unlock()
	if m.process != p {
		return
	}
	p.crash()
	m.disk.mu.Lock()
	var saved map[string]any
	if err := json.Unmarshal(m.disk.state["roster"], &saved); err != nil {
		panic(err)
	}
	r := p.ledger.Roster()
	r.Removed = slices.DeleteFunc(slices.Clone(r.Removed), back)
	saved["roster"] = r
	delete(saved, "accepted")
	m.disk.state["roster"], _ = json.Marshal(saved)
	m.disk.mu.Unlock()
	m.process = w.start(m)
}
