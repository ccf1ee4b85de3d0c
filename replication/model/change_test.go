package model

import (
	"context"
	"errors"
	"fmt"
	"testing"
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
		if w.hasUndetectedRollback(a) {
			continue
		}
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

// isOverwritten reports whether the plain write at v was acknowledged because a later write had replaced
// it. That is possible even with a majority of holders, because a holder can have a newer update that has
// not seen the write. In that case, a later record must account for the write.
func (w *world) isOverwritten(key string, v version.Version, majority int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.holders[v.Dot]) < majority {
		return true
	}
	if len(w.current[v.Dot]) >= majority {
		return false
	}
	for _, later := range w.records {
		if included, _ := later.Version.Includes(v); included && later.Key == key && later.Version != v {
			return true
		}
	}
	return false
}

// recordAcceptor records that d has promised a ballot.
func (w *world) recordAcceptor(d *disk, ballot version.Version) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acceptors[ballot.Dot] = append(w.acceptors[ballot.Dot], d)
}

// hasUndetectedRollback reports whether a node promised a ballot of a, and later became synced on an
// old copy of its disk. That node counts toward quorums without its promise. The caller holds w.mu.
func (w *world) hasUndetectedRollback(a attempt) bool {
	for dot, r := range w.records {
		if string(r.Value) != a.value {
			continue
		}
		for _, acceptor := range w.acceptors[dot] {
			for d := acceptor.next; d != nil && d.copied; d = d.next {
				if d.wasSynced {
					return true
				}
			}
		}
	}
	return false
}

func TestOnlyAnUndetectedRollbackExcusesABrokenCondition(t *testing.T) {
	undetected := &disk{copied: true, wasSynced: true}
	empty := &disk{wasSynced: true}
	at := func(n uint64) version.Version {
		return version.Version{Wall: int64(n), Origin: 1, Counter: n}
	}
	read := at(1)
	written := at(2)
	for name, c := range map[string]struct {
		ballot     version.Version
		nextDisk   *disk
		violations int
	}{
		"intact disk":                {written, nil, 1},
		"wiped disk":                 {written, empty, 1},
		"detected rollback":          {written, &disk{copied: true, next: empty}, 1},
		"undetected rollback":        {written, undetected, 0},
		"undetected second rollback": {written, &disk{copied: true, next: undetected}, 0},
		"acceptor of another write":  {read, undetected, 1},
	} {
		w := &world{book: newBook()}
		w.given([]replication.Record{
			{Key: "k", Version: read, Value: []byte("read")},
			{Key: "k", Version: written, Value: []byte("written if absent")},
		})
		w.attempts = []attempt{{key: "k", value: "written if absent", to: written, was: "gone"}}
		w.promises = []promise{{key: "k", version: read, quorum: true, majority: 2}}
		w.recordAcceptor(&disk{next: c.nextDisk}, c.ballot)
		w.unconditional()
		if len(w.broken) != c.violations {
			t.Errorf("%s: got the violations %q, want %d", name, w.broken, c.violations)
		}
	}
}

func TestWriteBelowAnUpdateIsOverwrittenOnlyByALaterWrite(t *testing.T) {
	at := func(n uint64) version.Version {
		return version.Version{Wall: int64(n) * 1e6, Origin: 1, Counter: n}
	}
	write := replication.Record{Key: "k", Version: at(1).AsRoot(version.Timestamp{})}
	update := replication.Record{Key: "k", Version: at(2).AsBallot().DerivedFrom(version.Version{})}
	laterWrite := replication.Record{Key: "k", Version: at(3).AsRoot(version.Timestamp{})}
	otherKey := replication.Record{Key: "other", Version: laterWrite.Version}
	for name, c := range map[string]struct {
		wasCurrent []bool // on each holder of the write
		later      []replication.Record
		want       bool
	}{
		"rejected by a majority":      {[]bool{true}, []replication.Record{update, laterWrite}, true},
		"stored by a majority":        {[]bool{true, true}, []replication.Record{update, laterWrite}, false},
		"superseded by the update":    {[]bool{true, false}, []replication.Record{update, otherKey}, false},
		"superseded, and overwritten": {[]bool{true, false}, []replication.Record{update, laterWrite}, true},
	} {
		w := &world{book: newBook()}
		w.given(append(c.later, write))
		for _, wasCurrent := range c.wasCurrent {
			w.holds(&disk{}, write, wasCurrent)
		}
		if got := w.isOverwritten("k", write.Version, 2); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
