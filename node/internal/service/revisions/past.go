package revisions

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

// maxPageValues is the number of bytes of values after which a page of states ends. Larger values are omitted.
const maxPageValues = 1 << 20

// past is the state of a key at some time.
type past struct {
	finding finding
	// before is the last revision up to that time, or the current value if it is that old. It may be zero.
	before  revision
	current replication.Record
	// isUnrecorded is set if current is a value that the history lacks, such as a counter.
	isUnrecorded bool
	isEnabled    bool
}

// lookBack reads the revisions of a key from the newest to the last one up to the given time.
func (s *Recorder) lookBack(ctx context.Context, g group, current replication.Record, at time.Time) (past, error) {
	p := past{current: current}
	if current.Version.IsWriteBack() { // the head of its database may have a newer state
		return p, nil
	}
	after := revision{Replaced: linkTo(current, g.newest())}
	older := g.slots
	if isLive(current.Meta()) && current.Version.Compare(g.newest()) > 0 {
		p.isUnrecorded = true
		if found := foundRevision(current); found.Time.After(at) {
			after = found
		} else {
			p.before = found
			older = nil
		}
	}
	for i, stored := range slices.Backward(older) {
		r, err := s.readRevision(ctx, stored.entries[0].Key)
		if errors.Is(err, replication.ErrNotFound) { // the older ones have been trimmed too
			break
		}
		if err != nil {
			return p, err
		}
		if i == len(older)-1 && follows(r, after) {
			p.isUnrecorded = false
		}
		if !r.Time.After(at) {
			p.before = r
			break
		}
		after = r
	}
	// The rules are read last, because the horizon moves before revisions are trimmed.
	all := s.localSetting().rules
	horizon := at.Add(1)
	if p.isEnabled = all.covers(g.key); p.isEnabled {
		horizon = all[all.index(g.key)].Since
	}
	p.finding = resolve(p.before, after, at, horizon)
	return p, nil
}

// describe compares the past of key with its current value. It includes the past value if that differs and is small.
func (p past) describe(key string) client.PastState {
	state := client.PastState{Key: key, Covered: p.finding != notCovered}
	exists := isLive(p.current.Meta())
	if exists {
		state.CurrentETag = formatETag(p.current.Version)
	}
	switch p.finding {
	case wasAbsent:
		state.Changed = exists
	case hadValue:
		state.ETag = formatETag(p.before.version)
		state.Size = int64(len(p.before.value))
		state.Changed = !exists || !p.before.hasSameValue(foundRevision(p.current))
		if state.Changed && state.Size <= maxPageValues {
			state.Content = client.ContentOf(&client.Value{Data: p.before.value, ContentType: p.before.ContentType})
		}
	}
	state.Protected = state.Changed && exists && (p.isUnrecorded || !isRecordable(p.current))
	if state.Protected || !state.Covered {
		state.Reason = p.explain()
	}
	return state
}

// explain returns why the time is not covered, or why a rollback must not change the key.
func (p past) explain() string {
	switch {
	case isLock(p.current):
		return "it is a lock"
	case p.current.Ends != 0:
		return "it has a TTL"
	case !p.isEnabled:
		return "history is off for it"
	case p.finding != notCovered:
		return "its current value was not recorded, as for a counter"
	case p.before.Erased:
		return "its value at that time was erased"
	case p.before.version.IsZero():
		return "its history does not reach back to that time"
	}
	return "it had a write that was not recorded"
}

func (s *Recorder) readPast(ctx context.Context, key string, at time.Time) (past, error) {
	g, current, err := s.readKey(ctx, key)
	if err != nil {
		return past{}, err
	}
	return s.lookBack(ctx, g, current, at)
}

// ValueAt returns the value that key had at a time. The error wraps replication.ErrNotFound if it had none, and
// errkind.ErrNotCovered if that is unknown.
func (s *Recorder) ValueAt(ctx context.Context, key string, at time.Time) (replication.Record, error) {
	p, err := s.readPast(ctx, key, at)
	switch {
	case err != nil:
		return replication.Record{}, err
	case p.finding == notCovered:
		return replication.Record{}, errkind.Errorf(errkind.ErrNotCovered,
			"The value of this key at %s is unknown, because %s. To see its revisions, run: snakes history show %s",
			at.UTC().Format(time.RFC3339), p.explain(), key)
	case p.finding == wasAbsent:
		return replication.Record{}, errkind.Errorf(replication.ErrNotFound,
			"The key did not exist at %s.", at.UTC().Format(time.RFC3339))
	}
	return p.before.asRecord(), nil
}

// StateAt compares key at a time with its current value.
func (s *Recorder) StateAt(ctx context.Context, key string, at time.Time) (client.PastStates, error) {
	p, err := s.readPast(ctx, key, at)
	return client.PastStates{At: at.UTC(), States: []client.PastState{p.describe(key)}}, err
}

// StatesAt is StateAt for the keys in span, whose After is the cursor of the previous page. It omits the keys that
// existed neither then nor now.
func (s *Recorder) StatesAt(ctx context.Context, span replication.Span, at time.Time) (client.PastStates, error) {
	page := client.PastStates{At: at.UTC(), States: []client.PastState{}}
	overlapping, err := s.beginPage(ctx, span.Prefix)
	if err != nil {
		return page, err
	}
	page.Since = slices.MaxFunc(overlapping, func(a, b rule) int { return a.Since.Compare(b.Since) }).Since
	var read, sent int64
	for g, err := range s.knownKeys(ctx, span.Prefix, span.After) {
		var current replication.Record
		var p past
		if err == nil {
			current, err = s.readCurrent(ctx, g.key)
		}
		if err == nil {
			p, err = s.lookBack(ctx, g, current, at)
		}
		if err != nil {
			return page, err
		}
		state := p.describe(g.key)
		if state.Changed || !state.Covered || state.CurrentETag != "" {
			page.States = append(page.States, state)
		}
		if state.Type != "" {
			sent += state.Size
		}
		read += g.size() + int64(len(current.Value))
		if span.Limit--; span.Limit == 0 || sent >= maxPageValues || read >= maxPageReads {
			page.Next = g.last
			break
		}
	}
	return page, nil
}

// knownKeys yields the live plain keys with a prefix, and then the deleted keys that have revisions. The field last of
// each group is the cursor that continues after it.
func (s *Recorder) knownKeys(ctx context.Context, prefix, after string) iter.Seq2[group, error] {
	return func(yield func(group, error) bool) {
		if !strings.HasPrefix(after, replication.HistoryPrefix) {
			for e, err := range s.scan(prefix, after) {
				if e.Version.IsWriteBack() { // it belongs to a database
					continue
				}
				var g group
				if err == nil {
					g, err = s.groupOf(e.Key)
				}
				g.last = e.Key
				if !yield(g, err) || err != nil {
					return
				}
			}
			after = ""
		}
		for g, err := range s.groups(ctx, prefix, after) {
			if current, _ := s.replica.Store.Lookup(g.key); (err != nil || !isLive(current)) && !yield(g, err) {
				return
			}
		}
	}
}
