package replication_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// A version that no majority has confirmed may be below that of a completed write.
func TestProbeFailsWithoutASyncedMajority(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.live("c", false)
		for _, n := range cl {
			n.members.synced("b", false)
		}
		_, err := a.Put(t.Context(), "k", []byte("v"), "", replication.LevelDefault)
		missed := wantMissed(t, err, "need 2, alive 2, known 3, acks 0, written no")
		if len(missed.Causes) != 1 || !errors.Is(missed.Causes[0].Err, replication.ErrNotReady) {
			t.Errorf("got the causes %v, want the member that is catching up", missed.Causes)
		}
		cl.wantHeld(t, "k", "nothing", "abc")
		a.mustPut(t, "k", "v", replication.LevelOne)
	})
}

// versionless is a store whose index does not know the corrupt records.
type versionless struct{ replication.Store }

func (s versionless) Range(span replication.Span) (replication.RangeResult, error) {
	if count, _ := s.Damaged(); count > 0 {
		return replication.RangeResult{}, replication.ErrDamaged
	}
	return s.Store.Range(span)
}

func withoutCorruptVersions() setup {
	return setup{store: func(_ string, s replication.Store, _ *version.Clock) replication.Store { return versionless{s} }}
}

func TestProbeLetsWritesReplaceCorruptRecords(t *testing.T) {
	for _, corrupt := range []string{"a", "b", "ab", "bc", "abc"} {
		for _, isLost := range []bool{false, true} {
			with := setup{}
			stored := at(3600)
			if isLost {
				with = withoutCorruptVersions()
				stored = at(-60)
			}
			runInCluster(t, fmt.Sprint(corrupt, ", version lost: ", isLost), "abc", with, func(t *testing.T, cl cluster) {
				for _, key := range []string{"replaced", "deleted"} {
					cl.put(t, corrupt, record(key, "old", stored))
					for _, id := range corrupt {
						cl[string(id)].store.Damage(key)
					}
				}
				cl.put(t, "bc", record("intact", "from a clock that is ahead", at(7200)))
				for _, result := range cl.writeConcurrently(t,
					replication.Record{Key: "replaced", Value: []byte("new")},
					replication.Record{Key: "intact", Value: []byte("new")},
					replication.Record{Key: "deleted", Deleted: true},
				) {
					if result.Err != nil {
						t.Fatal(result.Err)
					}
				}
				cl.wantHeld(t, "replaced", "new", "a")
				cl.wantHeld(t, "deleted", "gone", "a")
				cl.wantHeld(t, "intact", "new", "abc")
				if len(corrupt) > 1 {
					cl.wantHeld(t, "replaced", "new", "abc")
					cl.wantHeld(t, "deleted", "gone", "abc")
				}
			})
		}
	}
}

// Only c may have the newest version, so the write must wait until c is back or b has been repaired.
func TestProbeFailsOnlyTheKeyWhoseVersionIsUnknown(t *testing.T) {
	inCluster(t, "abc", withoutCorruptVersions(), func(t *testing.T, cl cluster) {
		cl.put(t, "bc", record("k", "old", at(3600)))
		cl["b"].store.Damage("k")
		cl["a"].members.live("c", false)
		results := cl.writeConcurrently(t, replication.Record{Key: "k"}, replication.Record{Key: "other"})
		wantWritten(t, results[0].Err, replication.WrittenNo)
		cl.wantHeld(t, "k", "nothing", "a")
		if results[1].Err != nil {
			t.Error(results[1].Err)
		}
	})
}
