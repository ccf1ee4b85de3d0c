package storesuite

import (
	"fmt"
	"iter"
	"maps"
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// compareWithMemory applies the same random operations to the store and to a storetest.Memory. Both must
// return the same results, and then agree in all read methods.
func (s Suite) compareWithMemory(t *testing.T, store replication.Store) {
	model := new(storetest.Memory)
	isUnseen := func(loser, winner version.Version) bool { return (loser.Counter+winner.Counter)%4 == 0 }
	store.RefuseConflicts(isUnseen)
	model.RefuseConflicts(isUnseen)
	last := 0
	rapid.Check(t, func(t *rapid.T) {
		last++
		r := &round{T: t, number: last}
		for range rapid.IntRange(1, 12).Draw(t, "changes") {
			change := r.drawChange()
			want := change(model)
			got := change(store)
			if got != want {
				t.Fatalf("got %s, want %s", got, want)
			}
		}
		q := r.drawQuery(model)
		if diff := cmp.Diff(q.read(model), q.read(store), cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("%+v (-want +got):\n%s", q, diff)
		}
	})
}

// round is a short sequence of operations. Each round has its own keys and origin.
type round struct {
	*rapid.T
	number  int
	writes  int // the last counter that was drawn
	written []replication.Record
}

// drawVersion returns an unused version, which may be older or newer than others of the round.
func (r *round) drawVersion() version.Version {
	r.writes += rapid.IntRange(1, 2).Draw(r.T, "counters") // some dots are never seen
	v := at(rapid.IntRange(0, 3).Draw(r.T, "wall"))
	v.Dot = version.Dot{Origin: uint64(r.number), Counter: uint64(r.writes)}
	return v
}

func (r *round) drawKey() string {
	form := rapid.SampledFrom([]string{"r%d", "r%d/a", "r%d/b", "-/r%d"}).Draw(r.T, "key")
	return fmt.Sprintf(form, r.number)
}

// drawRecord returns a new record, or one that was written before.
func (r *round) drawRecord() replication.Record {
	if len(r.written) > 0 && rapid.IntRange(0, 3).Draw(r.T, "again") == 0 {
		return rapid.SampledFrom(r.written).Draw(r.T, "record")
	}
	record := replication.Record{Key: r.drawKey(), Version: r.drawVersion(), Deleted: rapid.Bool().Draw(r.T, "deleted")}
	if !record.Deleted {
		record.ContentType = "text/plain"
		record.Value = fmt.Append(nil, "value ", r.writes)
		record.Ends = rapid.Int64Range(0, 3).Draw(r.T, "ends")
	}
	r.written = append(r.written, record)
	return record
}

func (r *round) drawDots() *seen.Set {
	counters := rapid.SliceOf(rapid.Uint64Range(1, 20)).Draw(r.T, "counters")
	set := new(seen.Set)
	for _, counter := range counters {
		set.Add(version.Dot{Origin: uint64(r.number), Counter: counter})
	}
	return set
}

// drawChange returns an operation that can be applied to several stores, and that returns its
// result as text.
func (r *round) drawChange() func(replication.Store) string {
	switch rapid.IntRange(0, 7).Draw(r.T, "change") {
	case 0:
		key := r.drawKey()
		ballot := r.drawVersion()
		return func(s replication.Store) string {
			current, err := promiseOne(s, key, ballot)
			return answerOf(current, err)
		}
	case 1:
		record := r.drawRecord()
		return func(s replication.Store) string {
			o := s.Adopt(record)
			return answerOf(o.Current, o.Err)
		}
	case 2:
		key := r.drawKey()
		return func(s replication.Store) string {
			current, _ := s.Lookup(key) // zero if there is none
			dropped, err := s.Drop(key, current.Version)
			return answerOf(replication.Meta{Deleted: dropped}, err)
		}
	case 3:
		set := r.drawDots()
		return func(s replication.Store) string { return answerOf(replication.Meta{}, s.Unite(set)) }
	}
	batch := make([]replication.Record, rapid.IntRange(0, 4).Draw(r.T, "batch"))
	for i := range batch {
		batch[i] = r.drawRecord()
	}
	return func(s replication.Store) (answers string) {
		for _, o := range s.Apply(batch) {
			answers += answerOf(o.Current, o.Err) + "; "
		}
		return answers
	}
}

// answerOf formats the result of an operation.
func answerOf(current replication.Meta, err error) string {
	return fmt.Sprintf("%+v %s", current, describe(replication.Meta{}, err))
}

// wantSame fails the test unless store and model have the same contents.
func wantSame(t *testing.T, model *storetest.Memory, store replication.Store, when string) {
	t.Helper()
	if diff := cmp.Diff(everything.read(model), everything.read(store), cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("%s (-want +got):\n%s", when, diff)
	}
}

// query holds the arguments for the read methods of a store.
type query struct {
	After  string
	Span   replication.Span
	Theirs *seen.Set
	By     int64
}

// everything is a query for the entire contents of a store.
var everything = query{Span: replication.Span{Limit: math.MaxInt, All: true}, Theirs: new(seen.Set), By: math.MaxInt64}

// drawQuery returns a query for the records of this round, and for some others.
func (r *round) drawQuery(s replication.Store) query {
	key := rapid.OneOf(rapid.Just(""), rapid.Custom(func(*rapid.T) string { return r.drawKey() }))
	q := query{
		After:  key.Draw(r.T, "scan after"),
		Theirs: r.drawDots(),
		By:     rapid.Int64Range(-1, 4).Draw(r.T, "by"),
		Span: replication.Span{
			Prefix: rapid.SampledFrom([]string{"", "-", "-/", "r", fmt.Sprint("r", r.number), "s"}).Draw(r.T, "prefix"),
			After:  key.Draw(r.T, "after"),
			Limit:  rapid.IntRange(1, 9).Draw(r.T, "limit"),
			All:    rapid.Bool().Draw(r.T, "all"),
		},
	}
	if rapid.Bool().Draw(r.T, "in step before") {
		q.Theirs.Union(s.Seen())
	}
	return q
}

// read returns the results of the read methods of s, by method name.
func (q query) read(s replication.Store) map[string]any {
	keys, complete := s.Lacking(q.Theirs)
	found, err := s.Range(q.Span)
	all := map[string]any{
		"Lacking": keys, "Lacking is complete": complete, "Range": found,
		"Range fails": describe(replication.Meta{}, err),
		"Scan":        entriesOf(s.Scan(q.After)), "Ending": entriesOf(s.ScanExpiring(q.By)),
		"Digest": s.Digest(), "Seen": s.Seen().String(), "SeenHash": s.SeenHash(),
		"Len": s.Len(), "TombstoneCount": s.TombstoneCount(), "Writable": s.Writable(),
	}
	var tombstones []replication.KeyVersion
	for key, v := range s.Tombstones() {
		tombstones = append(tombstones, replication.KeyVersion{Key: key, Version: v, Deleted: true})
	}
	all["Tombstones"] = tombstones
	count, damaged := s.Damaged()
	all["Damaged"] = maps.Collect(damaged)
	all["Damaged is counted"] = count
	for _, e := range found.Entries {
		record, err := s.Get(e.Key)
		got := textOf(record, err)
		all["Get "+e.Key] = got
		all["Lookup "+e.Key] = answerOf(s.Lookup(e.Key))
		if record, cached, err := s.Cached(e.Key); cached {
			if again := textOf(record, err); again != got {
				all["Cached "+e.Key] = again // shows up as a difference
			}
		}
	}
	return all
}

func entriesOf(records iter.Seq2[string, replication.Meta]) (entries []replication.Entry) {
	for key, meta := range records {
		entries = append(entries, replication.Entry{Key: key, Meta: meta})
	}
	return entries
}

// textOf formats the result of Get as text, which is fast to compare.
func textOf(r replication.Record, err error) string {
	return fmt.Sprintf("%v deleted=%t expires=%d type=%q value=%q %s",
		r.Version, r.Deleted, r.Ends, r.ContentType, r.Value, describe(replication.Meta{}, err))
}
