package storesuite

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// race calls write concurrently with the numbers from 0 to writers-1, and calls read repeatedly
// until all writers have returned.
func race(writers int, write func(writer int), read func()) {
	var reading, writing sync.WaitGroup
	done := make(chan struct{})
	reading.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				read()
			}
		}
	})
	for writer := range writers {
		writing.Go(func() { write(writer) })
	}
	writing.Wait()
	close(done)
	reading.Wait()
}

// versionOf returns the version of a writer's i-th write, counting from 0.
func versionOf(writer, i int) version.Version {
	v := at(i)
	v.Dot = version.Dot{Origin: uint64(writer + 1), Counter: uint64(i + 1)}
	return v
}

// raceOnFewKeys writes a few keys concurrently. A reader checks that versions never decrease and
// that no record is torn.
func raceOnFewKeys(t *testing.T, s replication.Store) {
	const writers, rounds, keys = 8, 12, 3
	record := func(writer, i int) replication.Record {
		v := versionOf(writer, i)
		value := bytes.Repeat([]byte(v.String()), 1+i*50)
		return replication.Record{Key: fmt.Sprint("hot", (writer+i)%keys), Version: v, Value: value}
	}
	write := func(writer int) {
		for _, i := range rand.Perm(rounds) {
			apply(t, s, record(writer, i), record(writer, (i+1)%rounds))
		}
	}
	last := make(map[string]version.Version)
	race(writers, write, func() {
		for k := range keys {
			key := fmt.Sprint("hot", k)
			r, err := s.Get(key)
			if errors.Is(err, replication.ErrNotFound) && last[key].IsZero() {
				continue
			}
			text := []byte(r.Version.String())
			if err != nil || len(r.Value) == 0 || len(bytes.ReplaceAll(r.Value, text, nil)) != 0 {
				t.Errorf("get %s at %v: got %v, %.100q, want its own value", key, r.Version, err, r.Value)
			}
			after, err := s.Lookup(key)
			if err != nil || r.Version.Compare(last[key]) < 0 || after.Version.Compare(r.Version) < 0 {
				t.Errorf("%s: version decreased from %v to %v and %v, %v",
					key, last[key], r.Version, after.Version, err)
			}
			last[key] = after.Version
		}
	})
	model := new(storetest.Memory)
	for writer := range writers {
		for i := range rounds {
			apply(t, model, record(writer, i))
		}
	}
	wantSame(t, model, s, "in the end")
}

// raceWithLacking checks the property that pulls rely on: for each dot of an earlier seen set,
// Lacking returns the key of its record or of a newer one.
func raceWithLacking(t *testing.T, s replication.Store) {
	const writers, rounds = 4, 15
	key := func(writer, i int) string { return fmt.Sprintf("k%dof%d", i%5, writer) }
	write := func(writer int) {
		for i := range rounds {
			apply(t, s, replication.Record{Key: key(writer, i), Version: versionOf(writer, i)})
		}
	}
	race(writers, write, func() {
		before := s.Seen()
		keys, complete := s.Lacking(new(seen.Set))
		if !complete {
			t.Error("lacking is incomplete without damage")
		}
		for writer := range writers {
			for i := range rounds {
				if before.Has(versionOf(writer, i).Dot) && !slices.Contains(keys, key(writer, i)) {
					t.Errorf("write %d of writer %d was seen, but there is no record of %s", i, writer, key(writer, i))
				}
			}
		}
	})
}

// raceWithDrop drops tombstones while newer records of their keys are applied.
func raceWithDrop(t *testing.T, s replication.Store) {
	race(4, func(writer int) {
		key := fmt.Sprint("k", writer)
		for i := 0; i < 20; i += 2 {
			deleted := replication.Record{Key: key, Version: versionOf(writer, i), Deleted: true}
			newer := replication.Record{Key: key, Version: versionOf(writer, i+1), Deleted: i%4 == 0}
			apply(t, s, deleted)
			var dropping sync.WaitGroup
			dropping.Go(func() {
				if _, err := s.Drop(key, deleted.Version); err != nil {
					t.Errorf("drop %s: %v", key, err)
				}
			})
			apply(t, s, newer)
			dropping.Wait()
			wantRecord(t, s, newer)
		}
	}, func() {})
}

// raceWithPromises checks that a promise returns a concurrent older record exactly if the store
// accepted that record.
func raceWithPromises(t *testing.T, s replication.Store) {
	race(8, func(writer int) {
		key := fmt.Sprint("k", writer)
		for i := 0; i < 40; i += 2 {
			r := replication.Record{Key: key, Version: versionOf(writer, i)}
			ballot := versionOf(writer, i+1)
			var o replication.Outcome
			var writing sync.WaitGroup
			writing.Go(func() { o = s.Apply([]replication.Record{r})[0] })
			current, err := promiseOne(s, key, ballot)
			writing.Wait()
			if err != nil || o.Err != nil && !errors.Is(o.Err, replication.ErrFenced) {
				t.Errorf("%s at %v: got %v, then %v", key, ballot, err, o.Err)
			}
			if accepted := o.Err == nil; accepted != (current.Version == r.Version) {
				t.Errorf("%s at %v: the promise returned %v, and the record before it was accepted: %t",
					key, ballot, current.Version, accepted)
			}
		}
	}, func() {})
}
