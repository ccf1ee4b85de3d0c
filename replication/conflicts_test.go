package replication_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/version"
)

// split partitions node a from the others, or heals the partition.
func (cl cluster) split(cut bool) {
	var l link
	if cut {
		l = refuses
	}
	for id := range cl {
		if id != "a" {
			cl["a"].peers.set(id, l)
			cl[id].peers.set("a", l)
		}
	}
}

// losers returns the conflicting values of key through node id, oldest first.
func (cl cluster) losers(t testing.TB, id, key string) (values []string) {
	t.Helper()
	versions, _, err := cl[id].ConflictVersions(t.Context(), key, replication.LevelDefault)
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range versions {
		l, err := cl[id].GetConflictValue(t.Context(), key, v)
		if err != nil || l.Key != key || l.Version != v || l.Since.IsZero() {
			t.Fatalf("node %s: loser of %s at %v: got %+v, %v", id, key, v, l, err)
		}
		values = append(values, fmt.Sprintf("%s of %s", l.Value, l.Node))
	}
	return values
}

// The conflicting value is kept whichever side wins, until a client resolves the conflict.
func TestConflictAfterAPartitionIsKeptOnAllNodes(t *testing.T) {
	inCluster(t, "abc", setup{loserAge: 5 * time.Minute}, func(t *testing.T, cl cluster) {
		cl.run(t)
		long := strings.Repeat("long/", 40) + "key"
		cl.write(t, "b", "early", "before", replication.LevelDefault)
		cl.write(t, "b", "quiet", "before", replication.LevelDefault)
		time.Sleep(5 * time.Second)
		cl.split(true)
		for _, key := range []string{"early", long} {
			cl.write(t, "a", key, "lone, first", replication.LevelOne)
			cl.write(t, "a", key, "lone", replication.LevelOne)
			cl.write(t, "b", key, "majority", replication.LevelDefault)
		}
		cl.write(t, "c", "late", "majority", replication.LevelDefault)
		cl.write(t, "a", "late", "lone", replication.LevelOne)
		cl.write(t, "c", "same", "both", replication.LevelDefault)
		cl.write(t, "a", "same", "both", replication.LevelOne)
		cl.write(t, "a", "quiet", "during", replication.LevelOne)
		cl.write(t, "a", "quiet", "after", replication.LevelOne)
		time.Sleep(time.Minute)
		cl.split(false)
		time.Sleep(10 * time.Second)
		for _, id := range []string{"a", "b", "c"} {
			for key, want := range map[string][]string{
				"early": {"lone of node-a"}, long: {"lone of node-a"}, "late": {"majority of node-c"}, "same": nil, "quiet": nil,
			} {
				if got := cl.losers(t, id, key); !slices.Equal(got, want) {
					t.Errorf("node %s: losers of %.10s: got %q, want %q", id, key, got, want)
				}
			}
			page, _, err := cl[id].ConflictsWithin(t.Context(), "", "", 2, replication.LevelDefault)
			rest, _, restErr := cl[id].ConflictsWithin(t.Context(), "", page.Next, 2, replication.LevelDefault)
			var keys []string
			for _, found := range append(page.Found, rest.Found...) {
				keys = append(keys, found.Key)
			}
			slices.Sort(keys)
			if err := errors.Join(err, restErr); err != nil || !slices.Equal(keys, []string{"early", "late", long}) || len(page.Found) != 2 || rest.Next != "" {
				t.Errorf("node %s: conflicts: got %+v, %+v, %v", id, page, rest, err)
			}
			if got := cl.lists(t, id, replication.LevelDefault); got != 5 {
				t.Errorf("node %s lists %d keys, want the 5 of clients", id, got)
			}
		}
		if got := cl["b"].Replica.ConflictStats(); got.Keys != 3 || got.Values != 3 || got.Dropped != 0 {
			t.Errorf("got %+v, want 3 keys with a loser each", got)
		}
		if lone, none := cl["b"].LargestConflictSize("early"), cl["b"].LargestConflictSize("quiet"); lone < int64(len("lone")) || none != 0 {
			t.Errorf("largest losers: got %d and %d bytes, want those of one and none", lone, none)
		}

		versions, _, err := cl["b"].ConflictVersions(t.Context(), "early", replication.LevelDefault)
		if err := errors.Join(err, cl["b"].ResolveConflict(t.Context(), "early", versions)); err != nil {
			t.Fatal(err)
		}
		if got := cl.losers(t, "c", "early"); got != nil {
			t.Errorf("after that was settled: got %q", got)
		}
		time.Sleep(5 * time.Minute)
		if got := cl.losers(t, "c", "late"); got != nil {
			t.Errorf("after five minutes: got %q", got)
		}
	})
}

// Each value is migrated once, and then removed from its State entry.
func TestValuesThatTheReleaseBeforeHeldBackAreReplicated(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		// This is the format of the format 2 preview, which writes "null" for an entry without
		// values.
		held := func(key, value string) string {
			text, _ := json.Marshal(map[string][]byte{
				kv.ConflictKey(key, at(1)): []byte(`{"key":"` + key + `","type":"text/plain","node":"node-c"}` + "\n" + value),
			})
			return string(text)
		}
		pieces := map[string]string{"losers-0": held("k", "lone"), "losers-1": "{damaged", "losers-2": "null", "losers-511": held("other", "lone, too")}
		for name, text := range pieces {
			if err := a.state.SaveState(name, []byte(text)); err != nil {
				t.Fatal(err)
			}
		}
		cl.run(t)
		time.Sleep(10 * time.Second)
		for id := range cl {
			for key, want := range map[string]string{"k": "lone of node-c", "other": "lone, too of node-c"} {
				if got := cl.losers(t, id, key); !slices.Equal(got, []string{want}) {
					t.Errorf("node %s, %s: got %q, want %q", id, key, got, want)
				}
			}
		}
		for name := range pieces {
			left, err := a.state.LoadState(name)
			if isDamaged := name == "losers-1"; isDamaged != (err == nil) || isDamaged && string(left) != pieces[name] {
				t.Errorf("%s: got %q, %v, want only the damaged piece left as it was", name, left, err)
			}
		}
	})
}

// This applies when the conflicting values exceed their size limit.
func TestLargestConflictValuesAreDroppedFirst(t *testing.T) {
	inCluster(t, "a", setup{loserBytes: 2500 + 4*4096}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.syncer(t)
		time.Sleep(time.Second)
		for i, size := range []int{1000, 1500, 10, 1000, 20} {
			key, now := fmt.Sprint("k", i), time.Now().UnixNano()
			v := version.Version{Wall: now, Origin: 8, Counter: uint64(i + 1)}
			rival := version.Version{Wall: now + 1, Origin: 9, Counter: uint64(i + 1)}
			for _, r := range []replication.Record{record(key, strings.Repeat("x", size), v.Over(version.Version{}, true)), record(key, "rival", rival)} {
				if out := a.Replica.Write([]replication.Record{r}); out[0].Err != nil {
					t.Fatal(out[0].Err)
				}
			}
		}
		time.Sleep(20 * time.Second)
		var left []string
		page, _, err := a.ConflictsWithin(t.Context(), "", "", 10, replication.LevelDefault)
		for _, found := range page.Found {
			left = append(left, found.Key)
		}
		if got := a.Replica.ConflictStats(); err != nil || !slices.Equal(left, []string{"k0", "k2", "k3", "k4"}) || got.Dropped != 1 {
			t.Errorf("got %q, %+v, %v, want all but the largest", left, got, err)
		}
	})
}

// The internal key contains the original key, unless that is too long.
func TestConflictKeyIsUniqueAndReversible(t *testing.T) {
	keys := rapid.StringMatching(`(-/lost/|a/-/|x)?[a-z0-9.~:@_-]{1,8}(/-/[0-9a-f]{1,3}[.]0[.]1[.]1|/-){0,2}|(a/){60,120}b`).Filter(func(key string) bool {
		return replication.ValidKey(key) == nil && !replication.IsInternalKey(key)
	})
	rapid.Check(t, func(t *rapid.T) {
		key, other, v := keys.Draw(t, "key"), keys.Draw(t, "other"), at(rapid.IntRange(0, 59).Draw(t, "at"))
		name := kv.ConflictKey(key, v)
		if err := replication.ValidKey(name); err != nil || !replication.IsInternalKey(name) {
			t.Fatalf("name for %s: %s: %v", key, name, err)
		}
		if told, at, err := kv.ParseConflictKey(name); err != nil || at != v || told != key && (told != "" || len(key) < 180) {
			t.Errorf("%s tells %q at %v, %v, want %s at %v", name, told, at, err, key, v)
		}
		if key != other && name == kv.ConflictKey(other, v) {
			t.Errorf("%s and %s share %s", key, other, name)
		}
	})
}

// A lock that is renewed continuously always has a promise, and a new member may have lost
// promises.
func TestMergeIsNotBlockedByPromises(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		old := at(1)
		old.Origin = 98 // another process wrote it
		merge := func(key string) error { return a.Replica.Merge([]replication.Record{record(key, "old", old)})[0].Err }
		cl.put(t, "a", record("k", "new", at(50)))
		cl.promise(t, "a")
		if err := merge("k"); err != nil {
			t.Errorf("something newer is there: got %v", err)
		}
		if lost, err := a.Replica.ConflictEntries(); err != nil || len(lost) != 1 {
			t.Errorf("got %d conflicting values of k, %v, want the merged one", len(lost), err)
		}
		cl.wantHeld(t, "k", "new", "a")

		a.Replica.SyncState.Enter(newMembers("a", "ab").View())
		if err := merge("other"); err != nil {
			t.Errorf("promises are forgotten: got %v", err)
		}
		cl.wantHeld(t, "other", "old", "a")
	})
}

// Until the conditional write arrives, the merged record could take its place.
func TestMergeOfAMissingKeyIsRejectedBelowAPromise(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		cl.promise(t, "a")
		if err := cl["a"].Replica.Merge([]replication.Record{record("k", "old", at(1))})[0].Err; !errors.Is(err, replication.ErrFenced) {
			t.Errorf("got %v, want ErrFenced", err)
		}
	})
}
