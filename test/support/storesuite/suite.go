package storesuite

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Suite is the conformance suite. Its fields are hooks into the store under test.
type Suite struct {
	// Open returns an empty store, which it closes with t.Cleanup.
	Open func(t *testing.T) replication.Store
	// Reopen closes a store that Open or Reopen returned, and opens a new one on the same data. It
	// is nil if the store is not durable.
	Reopen func(t *testing.T, s replication.Store) replication.Store
	// Damage corrupts the existing record of key. If it is nil, the tests of corruption are
	// omitted.
	Damage func(t *testing.T, s replication.Store, key string)
}

// Run runs every test of the suite as a subtest of t, each with a new store. If Reopen is set, Run
// reopens the store after each test and checks that its contents are unchanged.
func (s Suite) Run(t *testing.T) {
	tests := map[string]func(*testing.T, replication.Store){
		"ItAnswersAsMemoryDoes":                  s.compareWithMemory,
		"LastVersionWinsInAnyOrder":              s.testSteps(recordSteps),
		"ABallotCoversAllVersionsOfItsWallTime":  testBallotRange,
		"APromiseKeepsOlderRecordsOut":           s.testSteps(promiseSteps),
		"DropRemovesATombstoneAtItsVersionOnly":  s.testSteps(dropSteps),
		"NoValueIsLostWithoutAsking":             s.testLosses,
		"ARecordRepeatedInABatchIsNotAConflict":  testRepeatedRecord,
		"ValuesAndTypesComeBackAsGiven":          testValues,
		"KeysOfAnyLegalFormAreDistinct":          testKeys,
		"BadKeysAreRefused":                      testBadKeys,
		"NothingIsSharedWithTheCaller":           testOwnership,
		"ConsumersOfIteratorsMayWriteAndStop":    testIterators,
		"ConcurrentWritesEndOnTheHighestVersion": raceOnFewKeys,
		"LackingKnowsTheRecordsOfDotsSeenBefore": raceWithLacking,
		"APromiseAmongWritesMissesNone":          raceWithPromises,
		"DropAmongWritesRemovesNothingNewer":     raceWithDrop,
	}
	if s.Damage != nil {
		tests["DamageIsUnknownNotAbsent"] = s.testSteps(damageSteps)
	}
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		t.Run(name, func(t *testing.T) {
			store := s.Open(t)
			tests[name](t, store)
			if s.Reopen == nil || t.Failed() {
				return
			}
			before := everything.read(store)
			after := everything.read(s.Reopen(t, store))
			if diff := cmp.Diff(before, after); diff != "" {
				t.Errorf("reopening changed the store (-before +after):\n%s", diff)
			}
		})
	}
}

// at returns a version with counter n. Versions are ordered by n.
func at(n int) version.Version {
	return version.Version{
		Timestamp: version.Timestamp{Wall: 1_700_000_000_000_000_000 + int64(n)},
		Dot:       version.Dot{Origin: 0xabc, Counter: uint64(n)},
	}
}

func put(key string, n int, value string) replication.Record {
	return replication.Record{Key: key, Version: at(n), ContentType: "text/plain", Value: []byte(value)}
}

func tombstone(key string, n int) replication.Record {
	return replication.Record{Key: key, Version: at(n), Deleted: true}
}

// apply applies records as one batch, and fails the test if any is rejected.
func apply(t *testing.T, s replication.Store, records ...replication.Record) {
	t.Helper()
	for i, o := range s.Apply(records) {
		if o.Err != nil {
			t.Errorf("apply %s at %v: %v", records[i].Key, records[i].Version, o.Err)
		}
	}
}

// wantRecord checks that the store has exactly want.
func wantRecord(t *testing.T, s replication.Store, want replication.Record) {
	t.Helper()
	text := textOf(want, nil)
	if got := textOf(s.Get(want.Key)); got != text {
		t.Errorf("get %.40s: got %.1000s, want %.1000s", want.Key, got, text)
	}
	if got, err := s.Lookup(want.Key); got != want.Meta() || err != nil {
		t.Errorf("lookup %.40s: got %v, %v, want %v", want.Key, got, err, want.Meta())
	}
}
