package model

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// attempt is a conditional write whose condition was met.
type attempt struct {
	key   string
	value string
	// from is the version that the write replaces, and to is its own version, or zero if the
	// outcome is unknown.
	from, to version.Version
	was      string // the key's state at from
	began    time.Time
	what     string
}

// change performs a conditional write.
func (p *process) change(i int, s step, what string) error {
	w, ctx, began := p.w, context.Background(), time.Now()
	holds := func(current replication.Meta) bool { return current.Version.IsZero() || current.Deleted }
	if s.perhaps {
		read, _, err := p.Get(ctx, s.key, replication.LevelDefault)
		if err == nil {
			holds = func(current replication.Meta) bool { return current.Version == read.Version && !current.Deleted }
		} else if !errors.Is(err, replication.ErrNotFound) {
			return errors.Join(err, errRefused)
		}
	}
	w.mu.Lock()
	before := len(w.promises)
	w.mu.Unlock()
	a := attempt{key: s.key, value: fmt.Sprint("value ", i), began: began, what: what}
	found := false
	level := s.level
	if level == replication.LevelOne {
		level = replication.LevelQuorum
	}
	receipt, err := p.Write(ctx, replication.Write{Key: s.key, Value: []byte(a.value), Level: level, If: func(current replication.Meta) bool {
		if !holds(current) {
			return false
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		a.from, a.was, found = current.Version, w.state(current.Version), true
		if current.Deleted {
			a.was = "gone" // possibly an expired value, whose tombstone this write replaces
		}
		if current.Version.IsZero() {
			a.from = w.dropped[s.key] // the previous tombstone was collected
		}
		return true
	}})
	refused, isRefused := errors.AsType[*replication.ConditionError](err)
	missed, isMissed := errors.AsType[*replication.QuorumError](err)
	if p.hasEnded() || isMissed && missed.Written == replication.WrittenUnknown {
		w.mu.Lock()
		defer w.mu.Unlock()
		if found {
			w.attempts = append(w.attempts, a)
		}
		return errors.Join(err, errRefused)
	}
	if err != nil && !isRefused {
		return errors.Join(err, errRefused)
	}
	now := receipt.Version
	if isRefused {
		now = refused.Current.Version
		w.seesAll(s.key, now, began, before, what+", refused,")
	} else {
		a.to = now
		w.mu.Lock()
		w.attempts = append(w.attempts, a)
		w.mu.Unlock()
	}
	if !now.IsZero() {
		acks := receipt.Acks
		if isRefused {
			acks = 0 // the version may come from a read of a record that has since been collected
		}
		w.promised(promise{key: s.key, version: now, quorum: true, majority: replication.Majority(receipt.N), what: what}, acks)
	}
	return err
}

// state returns the value at version v, or "gone". A record that was rewritten has a new version
// but the same state. The caller holds w.mu.
func (w *world) state(v version.Version) string {
	if r := w.records[v.Dot]; !v.IsZero() && !r.Deleted {
		return string(r.Value)
	}
	return "gone"
}

// unconditional checks that no client saw a state between a conditional write and the version that
// it replaced.
func (w *world) unconditional() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.attempts {
		to := a.to
		for _, p := range w.promises { // find the first version at which its value was seen
			if p.key == a.key && w.state(p.version) == a.value && (to.IsZero() || p.version.Compare(to) < 0) {
				to = p.version
			}
		}
		for _, p := range w.promises {
			between := p.key == a.key && p.version.Compare(a.from) > 0 && p.version.Compare(to) < 0
			if between && !p.overwritten && w.state(p.version) != a.was && w.binds(p, a.began) {
				w.broken = append(w.broken, fmt.Sprintf("condition: %s wrote %v after %v, and %s was told of %v, then on %s",
					a.what, to, a.from, p.what, p.version, places(p.holders)))
			}
		}
	}
}
