package replication_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/replication"
)

// observeRanges calls observe with each reply to a list of n. Without sendsHashes, the peers act like those of 1.15.0.
func (n *node) observeRanges(sendsHashes bool, observe func(id string, reply replication.RangeResult)) {
	var mu sync.Mutex
	n.peers.sendsHashes = sendsHashes
	n.peers.stretch = func(id string, reply replication.RangeResult) replication.RangeResult {
		mu.Lock()
		defer mu.Unlock()
		observe(id, reply)
		return reply
	}
}

// firstPage returns the keys and the cursor of a page with at most two keys.
func firstPage(t *testing.T, n *node, level replication.Level) string {
	t.Helper()
	page, _, err := n.List(t.Context(), replication.Span{Limit: 2}, level)
	if err != nil {
		t.Fatal(err)
	}
	var keys []string
	for _, e := range page.Keys {
		keys = append(keys, e.Key)
	}
	return fmt.Sprint(keys, page.Next)
}

func TestListReceivesEntriesOnlyFromPeersThatDiffer(t *testing.T) {
	for name, row := range map[string]struct {
		holders       string // of the record
		record        replication.Record
		want, senders string
	}{
		"all agree":                 {"abc", record("k2", "v", at(2)), "[k1 k2]", ""},
		"a key on the peers":        {"bc", record("k2", "v", at(2)), "[k1 k2]", "bc"},
		"a key on one peer":         {"c", record("k0", "v", at(2)), "[k0 k1]", "c"},
		"a key on this node":        {"a", record("k2", "v", at(2)), "[k1 k2]", "bc"},
		"a tombstone on the peers":  {"bc", tombstone("k1", at(2)), "[]", "bc"},
		"a tombstone on one peer":   {"b", tombstone("k1", at(2)), "[]", "b"},
		"a newer value on one peer": {"b", record("k1", "v", at(2)), "[k1]", "b"},
	} {
		for _, sendsHashes := range []bool{true, false} {
			runInCluster(t, fmt.Sprint(name, ", hashes ", sendsHashes), "abc", setup{}, func(t *testing.T, cl cluster) {
				cl.put(t, "abc", record("k1", "v", at(1)))
				cl.put(t, row.holders, row.record)
				var senders []string
				cl["a"].observeRanges(sendsHashes, func(id string, reply replication.RangeResult) {
					if len(reply.Entries) > 0 {
						senders = append(senders, id)
					}
				})
				if got := firstPage(t, cl["a"], replication.LevelAll); got != row.want {
					t.Errorf("got %s, want %s", got, row.want)
				}
				slices.Sort(senders)
				if got := strings.Join(senders, ""); sendsHashes && got != row.senders {
					t.Errorf("got entries from %q, want them from %q", got, row.senders)
				}
				if calls := cl["a"].countCalls("range"); calls != 2 {
					t.Errorf("got %d calls, want one for each peer", calls)
				}
			})
		}
	}
}

// The entries of the first query are the same on all nodes, and only the peers have more.
func TestListContinuesIfOnlyThePeersHaveMore(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		for i := range 3 {
			cl.put(t, "abc", tombstone(fmt.Sprint("k", i), at(1+i)))
		}
		cl.put(t, "bc", record("last", "v", at(9)))
		if got := firstPage(t, cl["a"], replication.LevelAll); got != "[last]" {
			t.Errorf("got %s, want the key that follows the tombstones", got)
		}
	})
}

// What a replica stores after it has hashed its page may be on no member, so it must not stand in for their replies.
func TestListHashMatchAppliesToThePageThatWasHashed(t *testing.T) {
	withReplicas(t, "abcx", "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abcx", record("k", "v", at(1)))
		matches := 0
		cl["x"].observeRanges(true, func(_ string, reply replication.RangeResult) {
			if reply.IsKnown {
				matches++
			}
			cl["x"].store.Apply([]replication.Record{tombstone("k", at(2))})
		})
		if got := firstPage(t, cl["x"], replication.LevelAll); got != "[k]" || matches != 3 {
			t.Errorf("got %s from %d matches, want k from three", got, matches)
		}
	})
}

func TestHashedPageGivesAReplicaNoVote(t *testing.T) {
	withReplicas(t, "abcx", "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abcx", record("k", "v", at(1)))
		cl.put(t, "x", record("stray", "v", at(2)))
		if got := firstPage(t, cl["x"], replication.LevelQuorum); got != "[k]" {
			t.Errorf("got %s, want only the key of the members", got)
		}
		cl.put(t, "a", record("stray", "v", at(2)))
		cl.spoil("bc", refuses)
		if _, receipt, err := cl["x"].List(t.Context(), replication.Span{Limit: 2}, replication.LevelQuorum); err == nil {
			t.Errorf("a list succeeded with one matching member: %+v", receipt)
		}
	})
}

// One matching peer does not make a tombstone unanimous, so the deletion must still store it on the third member.
func TestDeletePrefixCompletesATombstoneThatOnePeerLacks(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("k", "v", at(1)))
		cl.put(t, "ab", tombstone("k", at(2)))
		if _, _, err := cl["a"].DeletePrefix(t.Context(), replication.PrefixDeletion{}); err != nil {
			t.Fatal(err)
		}
		cl.wantHeld(t, "k", "gone", "abc")
	})
}

func TestRangeHashCoversEveryField(t *testing.T) {
	type result = replication.RangeResult
	changes := map[string]func(*result){
		"nothing":      func(*result) {},
		"More":         func(x *result) { x.More = true },
		"an entry":     func(x *result) { x.Entries = x.Entries[1:] },
		"the order":    func(x *result) { slices.Reverse(x.Entries) },
		"the last key": func(x *result) { x.Entries[len(x.Entries)-1].Key += "0" },
		"Key":          func(x *result) { x.Entries[0].Key += "0" },
		"Deleted":      func(x *result) { x.Entries[0].Deleted = true },
		"Size":         func(x *result) { x.Entries[0].Size++ },
		"Ends":         func(x *result) { x.Entries[0].Ends++ },
		"Wall":         func(x *result) { x.Entries[0].Version.Wall++ },
		"Logical":      func(x *result) { x.Entries[0].Version.Logical++ },
		"Origin":       func(x *result) { x.Entries[0].Version.Origin++ },
		"Counter":      func(x *result) { x.Entries[0].Version.Counter++ },
	}
	changed := make(map[replication.RangeHash]string)
	for name, change := range changes {
		x := result{Entries: make([]replication.Entry, replication.MaxSpan)}
		for i := range x.Entries {
			x.Entries[i].Key = fmt.Sprint("key", i)
		}
		change(&x)
		if other, isKnown := changed[x.Hash()]; isKnown {
			t.Errorf("changing %s gives the same hash as changing %s", name, other)
		}
		changed[x.Hash()] = name
	}
}
