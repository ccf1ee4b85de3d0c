package replication_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/internal/repair"
	"github.com/protocol7/snakes/replication/version"
)

// monitor runs a node until the end of the test and returns its monitor.
func (n *node) monitor(t *testing.T) *replication.Monitor {
	t.Helper()
	n.syncer(t)
	return n.Monitor
}

func TestMonitorDetectsFailedAndRecoveredPeers(t *testing.T) {
	inCluster(t, "abcd", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.rosters("abc") // d is a learner
		a.monitor(t)
		synctest.Wait() // the first exchange is over, and the next one may leave out a peer
		live := func() (ids string) {
			for _, m := range a.members.View().Members {
				if m.Live {
					ids += m.ID
				}
			}
			return ids
		}
		for _, step := range []struct {
			id   string
			link link
			want string
		}{{"b", freezes, "acd"}, {"d", refuses, "ac"}, {"b", nil, "abc"}, {"d", nil, "abcd"}} {
			cl.spoil(step.id, step.link)
			time.Sleep(2*repair.Interval*5/4 + replication.DefaultSilence) // b is asked in every second round at least
			if got := live(); got != step.want {
				t.Errorf("after %s changed: live are %s, want %s", step.id, got, step.want)
			}
		}
		for _, call := range a.peers.calls.all() {
			if call == "exchange a" {
				t.Error("exchanged with itself")
			}
		}
	})
}

// The disk error may also come from the local disk, while it stores data from the response.
func TestMonitorDoesNotReportPeersForDiskErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, disk := range []error{replication.ErrDiskFull, replication.ErrReadOnly} {
			cl := newCluster(t, "ab", setup{})
			cl["a"].peers.lost = func(context.Context, string, string) error { return fmt.Errorf("merge roster: %w", disk) }
			cl["a"].monitor(t)
			time.Sleep(2500 * time.Millisecond)
			cl["a"].wantNoneBlamed(t)
		}
	})
}

// On an overloaded machine an exchange can time out although the peer keeps serving writes.
func TestMonitorDoesNotReportAPeerThatServesOtherCalls(t *testing.T) {
	for _, answers := range []bool{true, false} {
		inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
			cl.spoil("b", freezes)
			cl["a"].peers.answers = func(string, time.Time) bool { return answers }
			cl["a"].monitor(t)
			time.Sleep(5 * time.Second)
			if got := len(cl["a"].members.failures.all()) > 0; got == answers {
				t.Errorf("answers others %t: got failures %q", answers, cl["a"].members.failures.all())
			}
		})
	}
}

func TestMonitorExchangesWithEachPeerOncePerSecond(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].monitor(t)
		cl.spoil("b", freezes)
		time.Sleep(time.Minute)
		if got := cl["a"].count("exchange c"); got < 50 || got > 75 {
			t.Errorf("%d exchanges in a minute, want about 60", got)
		}
		if got := cl["a"].count("exchange b"); got < 25 || got > 37 {
			t.Errorf("%d exchanges in a minute with a frozen peer, want about 30: each takes as long as silence may", got)
		}
	})
}

func TestMonitorFollowsMembershipChanges(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		all := a.members.View().Members
		a.members.change(func(v *replication.View) { v.Members = all[:2] })
		m := a.monitor(t)
		known := func() string {
			var ids []string
			for _, id := range []string{"a", "b", "c"} {
				if _, known := m.Peer(id); known {
					ids = append(ids, id)
				}
			}
			return strings.Join(ids, "")
		}
		time.Sleep(time.Second)
		if got := known(); got != "b" {
			t.Errorf("known: got %q, want b", got)
		}
		a.members.change(func(v *replication.View) { v.Members = slices.Delete(slices.Clone(all), 1, 2) })
		time.Sleep(repair.Interval*5/4 + time.Millisecond) // the longest pause between two rounds
		if got := known(); got != "c" {
			t.Errorf("known after b left and c came: got %q, want c", got)
		}
	})
}

func TestBehindCountsTheWritesThatAPeerLacks(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		m := a.monitor(t)
		put := func(n int) {
			for range n {
				a.mustPut(t, "foo", "", replication.LevelDefault)
			}
		}
		behind := func() uint64 {
			t.Helper()
			b, known := m.Peer("b")
			if !known || b.Origin != 2 {
				t.Fatalf("peer b: got %+v, known %v", b, known)
			}
			return b.Behind
		}
		put(5)
		time.Sleep(2 * time.Second)
		if got := behind(); got != 0 {
			t.Errorf("in step: behind %d, want 0", got)
		}
		cl.spoil("b", refuses)
		put(7)
		if got := behind(); got != 7 {
			t.Errorf("cut off: behind %d, want 7", got)
		}
		// The peer returns, and another node delivers two of the seven writes.
		r, err := a.store.Get("foo")
		if err != nil {
			t.Fatal(err)
		}
		for _, counter := range []uint64{7, 9} {
			r.Version.Counter = counter
			cl.put(t, "b", r)
		}
		cl.spoil("b", nil)
		time.Sleep(2 * time.Second)
		if got := behind(); got != 5 {
			t.Errorf("with a gap filled: behind %d, want 5", got)
		}
		if b, _ := m.Peer("b"); b.Keys != 1 {
			t.Errorf("keys: got %d, want 1", b.Keys)
		}
	})
}

// While clients write, a peer always lacks some write, but that does not make it lag. A write that
// stays missing is detected even while other writes arrive.
func TestBehindDistinguishesInFlightFromMissingWrites(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		m := a.monitor(t)
		var number uint64
		// write makes a see a write now, and b after the given delay.
		write := func(later time.Duration) {
			number++
			r := record(fmt.Sprint("k", number), "v", at(int(number)))
			cl.put(t, "a", r)
			time.AfterFunc(later, func() { cl.put(t, "b", r) })
		}
		longest := func(d time.Duration) (behind uint64, lasts time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
				write(1500 * time.Millisecond)
				b, _ := m.Peer("b")
				behind, lasts = max(behind, b.Behind), max(lasts, b.BehindFor)
			}
			return behind, lasts
		}
		if behind, lasts := longest(time.Minute); behind == 0 || lasts > 10*time.Second {
			t.Errorf("in step: behind %d, for %v, want some, for 10s at most", behind, lasts)
		}
		write(3 * time.Minute)
		if _, lasts := longest(170 * time.Second); lasts < 160*time.Second || lasts > 170*time.Second {
			t.Errorf("one write is missing for 170s: got %v", lasts)
		}
		longest(20 * time.Second)
		if _, lasts := longest(time.Minute); lasts > 10*time.Second {
			t.Errorf("when it has come: got %v, want 10s at most", lasts)
		}
	})
}

// A nil set in a response means the set whose hash was in the request.
func TestBehindIncludesWritesDuringAnExchange(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.answered = func(what, _ string) {
			if what == "exchange" && a.store.Seen().Last(99) == 0 {
				cl.put(t, "a", record("foo", "bar", at(-9)))
			}
		}
		m := a.monitor(t)
		synctest.Wait() // one exchange
		if b, known := m.Peer("b"); !known || b.Behind != 1 {
			t.Errorf("behind: got %d, known %v, want 1", b.Behind, known)
		}
	})
}

func TestMonitorAdvancesTheClockToThatOfPeers(t *testing.T) {
	inCluster(t, "ab", setup{skew: map[string]time.Duration{"b": 400 * time.Millisecond}}, func(t *testing.T, cl cluster) {
		ahead := cl["b"].clock.Next()
		cl["a"].monitor(t)
		synctest.Wait()
		if got := cl["a"].clock.Last(); got.Compare(ahead) < 0 {
			t.Errorf("clock is at %v, want at least the peer's %v", got, ahead)
		}
	})
}

func TestSkewIsReportedAgainstTheMedianOfPeers(t *testing.T) {
	const ms = time.Millisecond
	for name, row := range map[string]struct {
		skew map[string]time.Duration
		rtt  time.Duration
		want string // in the error of a; empty for none
	}{
		"all agree":              {map[string]time.Duration{"b": 20 * ms, "c": -20 * ms}, 10 * ms, ""},
		"own is behind":          {map[string]time.Duration{"b": 300 * ms, "c": 320 * ms}, 10 * ms, "300ms behind the median of 2 peers"},
		"own is ahead":           {map[string]time.Duration{"b": -300 * ms, "c": -300 * ms}, 10 * ms, "300ms ahead of the median of 2 peers"},
		"just within":            {map[string]time.Duration{"b": 250 * ms, "c": 250 * ms}, 10 * ms, ""},
		"one peer is off":        {map[string]time.Duration{"b": time.Hour}, 10 * ms, ""},
		"two peers are off":      {map[string]time.Duration{"b": time.Hour, "c": -time.Hour}, 10 * ms, ""},
		"too slow to tell":       {map[string]time.Duration{"b": 300 * ms, "c": 320 * ms}, 101 * ms, ""},
		"slow enough to mislead": {map[string]time.Duration{"b": 30 * ms, "c": 30 * ms}, 100 * ms, ""},
	} {
		runInCluster(t, name, "abc", setup{skew: row.skew}, func(t *testing.T, cl cluster) {
			// Half of the round trip passes before the response is created, and half after.
			cl.spoil("bc", takes(row.rtt/2))
			cl["a"].peers.answered = func(string, string) { time.Sleep(row.rtt / 2) }
			m := cl["a"].monitor(t)
			time.Sleep(3 * time.Second)
			got := ""
			if err := m.Skew(); err != nil {
				got = err.Error()
			}
			if (got == "") != (row.want == "") || !strings.Contains(got, row.want) {
				t.Errorf("got %q, want %q", got, row.want)
			}
			if b, _ := m.Peer("b"); b.SkewKnown && b.Skew != row.skew["b"] || b.RTT != row.rtt/2*2 {
				t.Errorf("peer b: skew %v, round trip %v, want %v, %v", b.Skew, b.RTT, row.skew["b"], row.rtt)
			}
		})
	}
}

// A node reports that its clock was set if the other clocks differ. No node does if all clocks were
// set alike, even if the nodes have had few exchanges.
func TestClockThatIsSetIsReported(t *testing.T) {
	for _, jumping := range []string{"a", "abcde"} {
		for _, when := range []struct{ after, jump time.Duration }{
			{10 * time.Second, 2 * time.Hour}, {10 * time.Second, -2 * time.Hour}, {500 * time.Millisecond, 2 * time.Hour}, {1500 * time.Millisecond, 2 * time.Hour},
		} {
			after, jump := when.after, when.jump
			runInCluster(t, fmt.Sprint(jumping, jump, after), "abcde", setup{jumps: new(atomic.Int64), jumping: jumping}, func(t *testing.T, cl cluster) {
				cl.run(t)
				time.Sleep(after)
				cl["a"].with.jumps.Store(int64(jump))
				for range 600 {
					time.Sleep(100 * time.Millisecond)
					for id, n := range cl {
						if err := n.Monitor.Skew(); err != nil && (jumping != "a" || id != "a") {
							t.Fatalf("%s: %v", id, err)
						}
					}
				}
				if err := cl["a"].Monitor.Skew(); (err != nil) != (jumping == "a") {
					t.Errorf("a minute later, a says %v", err)
				}
				want := time.Duration(0)
				if jumping == "a" {
					want = jump
				}
				if a, _ := cl["b"].Monitor.Peer("a"); (a.Skew - want).Abs() > time.Second {
					t.Errorf("b takes the clock of a to be %v ahead, want %v", a.Skew, want)
				}
			})
		}
	}
}

// Requests that were in flight when all clocks were set carry the old wall time.
func TestRequestsFromBeforeClocksWereSetShowNoSkew(t *testing.T) {
	inCluster(t, "abc", setup{jumps: new(atomic.Int64), jumping: "abc"}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.run(t)
		time.Sleep(10 * time.Second) // the nodes measure each other's clocks
		cl.spoil("a", refuses)       // no later request corrects what these say
		synctest.Wait()
		before := a.now()
		a.with.jumps.Store(int64(2 * time.Hour))
		for _, id := range []string{"b", "c"} {
			request := cl[id].Replica.Status("a", replication.Status{})
			request.Wall = before
			a.Monitor.HandleExchange(id, request)
		}
		for range 100 { // the skew must not show even for a moment
			time.Sleep(100 * time.Millisecond)
			if err := a.Monitor.Skew(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestSkewIgnoresOldClockSamples(t *testing.T) {
	inCluster(t, "abc", setup{skew: map[string]time.Duration{"b": time.Second, "c": time.Second}}, func(t *testing.T, cl cluster) {
		m := cl["a"].monitor(t)
		time.Sleep(2 * time.Second)
		if m.Skew() == nil {
			t.Fatal("a clock that is a second off does not say so")
		}
		cl.spoil("b", freezes)
		time.Sleep(15 * time.Second)
		if err := m.Skew(); err != nil {
			t.Errorf("one peer is left to compare with: got %v, want none", err)
		}
	})
}

func TestStatusIncludesTheSeenSetOnlyIfItDiffers(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].mustPut(t, "foo", "", replication.LevelOne)
		synctest.Wait()
		cl.put(t, "b", tombstone("bar", at(-9)))
		ask := func(hash uint64) replication.Status {
			return cl["b"].Replica.Status("a", replication.Status{SeenHash: hash})
		}
		status := ask(cl["a"].store.SeenHash())
		if status.Origin != 2 || status.Keys != 1 || status.Seen == nil || !status.Seen.Equal(cl["b"].store.Seen()) ||
			status.SeenHash != status.Seen.Checksum() || !status.Wall.Equal(time.Now()) || status.Clock == (version.Timestamp{}) {
			t.Errorf("got %+v, want origin 2, one key, the seen set and the clocks", status)
		}
		if again := ask(status.SeenHash); again.Seen != nil || again.SeenHash != status.SeenHash {
			t.Errorf("to one with the same set: got %+v, want no set", again)
		}
	})
}

// The only member serves its first client immediately, because it has no peer to check its data
// against.
func TestRollbackCheckIsSkippedOnTheOnlyMember(t *testing.T) {
	for ids, want := range map[string]bool{"a": true, "ab": false} {
		a := newCluster(t, ids, setup{})["a"]
		a.members.rosters(ids)
		if got := a.Monitor.RollbackChecked(); got != want {
			t.Errorf("members %s, before anything was compared: checked is %v, want %v", ids, got, want)
		}
	}
}
