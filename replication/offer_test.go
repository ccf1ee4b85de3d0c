package replication_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// offerTrip is the round trip in the tests of offers.
const offerTrip = 40 * time.Millisecond

// inDistantCluster runs a test in a cluster whose links are long enough for offers.
func inDistantCluster(t *testing.T, name, ids string, test func(t *testing.T, cl cluster)) {
	t.Helper()
	runInCluster(t, name, ids, setup{roundTrip: offerTrip}, func(t *testing.T, cl cluster) {
		cl.spoil(ids, takes(offerTrip))
		for _, n := range cl {
			for id := range cl {
				n.ObserveLatency(id, offerTrip)
			}
		}
		test(t, cl)
	})
}

// offeredWrites are the kinds of writes that can be offered. Each leaves "new" in k.
var offeredWrites = map[string]func(t *testing.T, n *node) error{
	"put": func(t *testing.T, n *node) error {
		_, err := n.Put(t.Context(), "k", []byte("new"), "", replication.LevelDefault)
		return err
	},
	"update": func(t *testing.T, n *node) error {
		_, err := n.Update(t.Context(), "k", replication.LevelDefault, func(replication.Record) (replication.Record, bool) {
			return replication.Record{Value: []byte("new")}, true
		})
		return err
	},
}

func (n *node) wantOffers(t *testing.T, want string) {
	t.Helper()
	s := n.Stats()
	if got := fmt.Sprintf("%d taken, %d declined, %d unknown", s.OffersTaken, s.OffersDeclined, s.OffersUnknown); got != want {
		t.Errorf("offers: got %s, want %s", got, want)
	}
}

func TestOfferTakesOneRoundTrip(t *testing.T) {
	for name, write := range offeredWrites {
		inDistantCluster(t, name, "abc", func(t *testing.T, cl cluster) {
			for range 3 {
				began := time.Now()
				if err := write(t, cl["a"]); err != nil {
					t.Fatal(err)
				}
				wantTook(t, began, offerTrip)
				cl.wantHeld(t, "k", "new", "abc")
			}
			cl["a"].wantOffers(t, "3 taken, 0 declined, 0 unknown")
			if calls := cl["a"].peers.calls.all(); len(calls) != 6 {
				t.Errorf("sent %q, want one call to each peer per write", calls)
			}
		})
	}
}

func TestOfferOfAHeadKeepsItsBallot(t *testing.T) {
	inDistantCluster(t, "head", "abc", func(t *testing.T, cl cluster) {
		var series replication.Series
		key := replication.ZeroHeadKey
		began := time.Now()
		for range 3 {
			_, err := cl["a"].UpdateHead(t.Context(), key, &series, func(r replication.Record) (replication.Record, bool) {
				return replication.Record{Value: fmt.Appendf(nil, "%s+", r.Value)}, true
			})
			if err != nil {
				t.Fatal(err)
			}
			cl["a"].peers.set("c", notSent)
		}
		wantTook(t, began, 3*offerTrip)
		cl.wantHeld(t, key, "+++", "ab")
		cl["a"].wantOffers(t, "1 taken, 0 declined, 0 unknown")
	})
}

func TestOfferIsNotMadeUnlessItIsSafeAndWorthwhile(t *testing.T) {
	for name, c := range map[string]struct {
		ids    string
		change func(t *testing.T, cl cluster)
	}{
		"five members":  {"abcde", func(*testing.T, cluster) {}},
		"roster change": {"abcd", func(_ *testing.T, cl cluster) { cl["a"].members.rosters("abc", "abcd") }},
		"learner":       {"abcd", func(_ *testing.T, cl cluster) { cl["a"].members.rosters("bcd") }},
		"not synced":    {"abc", func(_ *testing.T, cl cluster) { cl["a"].members.synced("a", false) }},
		"syncing peer":  {"abc", func(_ *testing.T, cl cluster) { cl["a"].members.synced("c", false) }},
		"dead peer":     {"abc", func(_ *testing.T, cl cluster) { cl["a"].members.live("c", false) }},
		"recent rival":  {"abc", func(t *testing.T, cl cluster) { cl["b"].mustPut(t, "k", "old", replication.LevelAll) }},
		"corrupt record": {"abc", func(t *testing.T, cl cluster) {
			cl.put(t, "abc", record("k", "old", at(-60)))
			cl["a"].store.Damage("k")
		}},
	} {
		for kind, write := range offeredWrites {
			inDistantCluster(t, name+", "+kind, c.ids, func(t *testing.T, cl cluster) {
				c.change(t, cl)
				if err := write(t, cl["a"]); err != nil {
					t.Fatal(err)
				}
				cl["a"].wantOffers(t, "0 taken, 0 declined, 0 unknown")
			})
		}
	}
}

func TestOffersResumeOnceAKeyIsQuiet(t *testing.T) {
	inDistantCluster(t, "put", "abc", func(t *testing.T, cl cluster) {
		cl["b"].mustPut(t, "k", "rival", replication.LevelAll)
		for range 2 { // the second write follows an own one
			cl["a"].mustPut(t, "k", "new", replication.LevelAll)
		}
		cl["a"].wantOffers(t, "0 taken, 0 declined, 0 unknown")
		time.Sleep(2 * time.Second)
		cl["a"].mustPut(t, "k", "new", replication.LevelAll)
		cl["a"].wantOffers(t, "1 taken, 0 declined, 0 unknown")
	})
}

func TestOffersAndLargeValuesShareABatch(t *testing.T) {
	inDistantCluster(t, "group", "abc", func(t *testing.T, cl cluster) {
		ctx, group := replication.NewWriteGroup(t.Context(), 2)
		began := time.Now()
		var running sync.WaitGroup
		for trips, size := range []int{1: 100, 2: 100 << 10}[1:] {
			running.Go(func() {
				defer group.Leave()
				if _, err := cl["a"].Put(ctx, fmt.Sprint("k", size), make([]byte, size), "", replication.LevelAll); err != nil {
					t.Error(err)
				}
				wantTook(t, began, time.Duration(1+trips)*offerTrip)
			})
		}
		running.Wait()
	})
}

func TestOfferThatBothPeersDeclineStartsAgain(t *testing.T) {
	for name, write := range offeredWrites {
		inDistantCluster(t, name, "abcd", func(t *testing.T, cl cluster) {
			for _, n := range cl {
				n.members.rosters("abc") // d is a learner
			}
			cl.put(t, "bc", record("k", "from a clock that is ahead", at(3600)))
			time.AfterFunc(offerTrip*3/2, func() { cl.wantHeld(t, "k", "nothing", "ad") })
			if err := write(t, cl["a"]); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			cl.wantHeld(t, "k", "new", "abcd")
			cl["a"].wantOffers(t, "0 taken, 1 declined, 0 unknown")
		})
	}
}

func TestOfferThatOnePeerTakesReachesAllNodes(t *testing.T) {
	for name, write := range offeredWrites {
		for _, delay := range []time.Duration{offerTrip / 2, offerTrip * 3 / 2} {
			inDistantCluster(t, fmt.Sprint(name, ", declined after ", delay), "abc", func(t *testing.T, cl cluster) {
				cl["b"].members.rosters("abc", "ab") // so b declines
				cl["a"].peers.set("b", takes(delay))
				if err := write(t, cl["a"]); err != nil {
					t.Fatal(err)
				}
				cl.wantHeld(t, "k", "new", "abc")
				cl["a"].wantOffers(t, "1 taken, 0 declined, 0 unknown")
			})
		}
	}
}

// The silent peer may take the offer later, so the record must neither spread nor get another version.
func TestOfferThatOnePeerDeclinesAndTheOtherIgnoresHasAnUnknownOutcome(t *testing.T) {
	for name, write := range offeredWrites {
		inDistantCluster(t, name, "abc", func(t *testing.T, cl cluster) {
			cl.put(t, "b", record("k", "newer", at(3600)))
			cl["a"].peers.set("c", freezes)
			wantWritten(t, write(t, cl["a"]), replication.WrittenUnknown)
			cl.wantHeld(t, "k", "nothing", "a")
			cl.wantHeld(t, "k", "newer", "b")
			cl["a"].wantOffers(t, "0 taken, 0 declined, 1 unknown")
		})
	}
}

// A call that was never sent is repeated by other writes, but that would send the record without its offer.
func TestOfferIsNotRepeatedWithoutItsCheck(t *testing.T) {
	for name, write := range offeredWrites {
		inDistantCluster(t, name, "abc", func(t *testing.T, cl cluster) {
			a := cl["a"]
			cl.put(t, "bc", record("k", "newer", at(3600)))
			var once sync.Once
			a.peers.rejects = func(what, id string) (err error) {
				if what == "write" && id == "c" {
					once.Do(func() { err = replication.ErrQueueFull })
				}
				return err
			}
			if err := write(t, a); err != nil {
				t.Fatal(err)
			}
			cl.wantHeld(t, "k", "new", "abc")
			a.wantOffers(t, "0 taken, 1 declined, 0 unknown")
		})
	}
}

func TestOffersStopAtTheFirstOverdueReply(t *testing.T) {
	for name, write := range offeredWrites {
		inDistantCluster(t, name, "abc", func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.peers.set("bc", freezes)
			var first sync.WaitGroup
			first.Go(func() {
				began := time.Now()
				_, err := a.Put(t.Context(), "first", nil, "", replication.LevelDefault)
				wantWritten(t, err, replication.WrittenUnknown)
				if took := time.Since(began); took > 2*time.Second {
					t.Errorf("failed after %v, want two seconds at most", took)
				}
			})
			time.Sleep(2*offerTrip + 21*time.Millisecond)
			wantWritten(t, write(t, a), replication.WrittenNo)
			first.Wait()
		})
	}
}

func TestOfferIsCheckedByThePeer(t *testing.T) {
	current := at(10).AsRoot(version.Timestamp{})
	sameTick := current
	sameTick.Counter++
	later := at(11).AsRoot(current.Timestamp)
	ballot := at(12).AsBallot()
	plain := replication.Offer{From: "a"}
	update := replication.Offer{From: "a", Ballot: ballot, Base: current}
	for name, c := range map[string]struct {
		version version.Version
		offer   replication.Offer
		change  func(b *node)
		isTaken bool
	}{
		"later write":      {later, plain, nil, true},
		"same write":       {current, plain, nil, true},
		"same tick":        {sameTick, plain, nil, false},
		"earlier write":    {at(9).AsRoot(version.Timestamp{}), plain, nil, false},
		"update":           {ballot.DerivedFrom(current), update, nil, true},
		"older base":       {ballot.DerivedFrom(current), replication.Offer{From: "a", Ballot: ballot, Base: at(9)}, nil, false},
		"higher promise":   {ballot.DerivedFrom(current), update, func(b *node) { _, _ = b.store.Promise("k", at(60)) }, false},
		"corrupt":          {later, plain, func(b *node) { b.store.Damage("k") }, false},
		"not synced":       {later, plain, func(b *node) { b.members.synced("b", false) }, false},
		"learner":          {later, plain, func(b *node) { b.members.rosters("acd") }, false},
		"removed sender":   {later, plain, func(b *node) { b.members.rosters("bcd") }, false},
		"four members":     {later, plain, func(b *node) { b.members.rosters("abcd") }, false},
		"pending addition": {ballot.DerivedFrom(current), update, func(b *node) { b.members.rosters("abc", "abcd") }, false},
	} {
		runInCluster(t, name, "abcd", setup{}, func(t *testing.T, cl cluster) {
			b := cl["b"]
			b.members.rosters("abc")
			cl.put(t, "b", record("k", "old", current))
			if c.change != nil {
				c.change(b)
			}
			offered := record("k", "new", c.version)
			offered.Offer = &c.offer
			outcomes := b.Replica.Write([]replication.Record{offered, record("other", "v", at(1))})
			if isDeclined := errors.Is(outcomes[0].Err, replication.ErrDeclined); isDeclined == c.isTaken {
				t.Errorf("got %v, want taken %t", outcomes[0].Err, c.isTaken)
			}
			if held := b.holds("k"); strings.Contains(held, "new") != (c.isTaken && c.version != current) {
				t.Errorf("the peer holds %s", held)
			}
			cl.wantHeld(t, "other", "v", "b")
		})
	}
}
