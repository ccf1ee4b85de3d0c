package replication_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// grave is the tombstone that most tests use. It replaces an earlier value.
var (
	grave = tombstone("k", at(-10))
	older = record("k", "v", at(-20))
)

// collecting is node a of a cluster with a collector.
type collecting struct {
	cluster
	a      *node
	node   *replication.Node // of the collector
	log    logged
	memory *replication.SyncHistory
	*replication.Collector
}

// collect runs a collector on node a until the end of the test.
func collect(t *testing.T, cl cluster) *collecting {
	t.Helper()
	c := &collecting{cluster: cl, a: cl["a"]}
	cfg := c.a.config
	cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &c.log})
	n := made(t, cfg)
	c.node = n
	c.memory, c.Collector = n.SyncHistory, n.Collector
	inBackground(t, c.Run)
	time.Sleep(time.Second) // so that tests do not act at the instant of a check
	return c
}

// whileCollecting runs a test on fake time with a new cluster in which node a runs a collector.
func whileCollecting(t *testing.T, ids string, test func(t *testing.T, c *collecting)) {
	t.Helper()
	inCluster(t, ids, setup{}, func(t *testing.T, cl cluster) { test(t, collect(t, cl)) })
}

// inBackground runs run until the end of the test.
func inBackground(t *testing.T, run func(ctx context.Context)) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
}

// logged captures log output.
type logged struct {
	mu   sync.Mutex // guards text
	text bytes.Buffer
}

func (l *logged) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// pull simulates a complete pull by node a from node id.
func (c *collecting) pull(id string) {
	from := c.cluster[id].store
	pull(c.a.store, from)
	c.memory.RecordPull(id, 0, from.Seen())
}

// pull copies the missing records and the seen set from one store to another.
func pull(to, from *storetest.Memory) {
	keys, _ := from.Lacking(to.Seen())
	for _, key := range keys {
		r, err := from.Get(key)
		if err != nil {
			panic(err)
		}
		to.Apply([]replication.Record{r})
	}
	if err := to.Unite(from.Seen()); err != nil {
		panic(err)
	}
}

// wantStats checks the numbers in the form "tombstones/collected a:blocked b:blocked".
func (c *collecting) wantStats(t *testing.T, want string) {
	t.Helper()
	stats := c.Stats()
	got := fmt.Sprintf("%d/%d", stats.Tombstones, stats.Collected)
	for id := range strings.SplitSeq("abcdef", "") {
		if n, blocked := stats.Blocked[id]; blocked {
			got += fmt.Sprintf(" %s:%d", id, n)
		}
	}
	if got != want {
		t.Errorf("stats: got %s, want %s", got, want)
	}
}

// A tombstone can stop being stable while the collector waits for the disk.
func TestCollectorRechecksStabilityAfterSaving(t *testing.T) {
	for name, change := range map[string]func(c *collecting){
		"gives up its data": func(c *collecting) {
			c.memory.RecordSeen("b", 1, new(seen.Set))
		},
		"comes": func(c *collecting) {
			c.a.members.change(func(v *replication.View) { v.Members = append(v.Members, replication.Member{ID: "c", Live: true}) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			whileCollecting(t, "ab", func(t *testing.T, c *collecting) {
				c.put(t, "a", grave)
				c.put(t, "b", grave)
				c.pull("b")
				c.a.state.onSave(func(name string) error {
					if name == "collected" {
						change(c)
					}
					return nil
				})
				time.Sleep(time.Hour)
				c.wantHeld(t, "k", "gone", "a")
			})
		})
	}
}

func TestCollectorPurgesAStableTombstoneAfterTheMinimumAge(t *testing.T) {
	whileCollecting(t, "abc", func(t *testing.T, c *collecting) {
		for id := range c.cluster {
			c.put(t, id, older)
			c.put(t, id, grave)
		}
		c.put(t, "a", record("live", "v", at(-9)))
		for _, id := range []string{"b", "c"} {
			c.memory.RecordSeen(id, 0, c.cluster[id].store.Seen()) // having seen the tombstone is not enough
		}
		time.Sleep(time.Hour)
		c.wantHeld(t, "k", "gone", "a")
		c.wantStats(t, "1/0 b:1 c:1")
		c.pull("b")
		time.Sleep(time.Hour)
		c.wantHeld(t, "k", "gone", "a")
		c.wantStats(t, "1/0 c:1")

		c.pull("c")
		time.Sleep(10 * time.Minute)
		c.wantHeld(t, "k", "gone", "a")
		c.wantStats(t, "1/0")
		time.Sleep(time.Minute)
		c.wantHeld(t, "k", "nothing", "a")
		c.wantHeld(t, "live", "v", "a")
		c.wantHeld(t, "k", "gone", "bc") // each node collects independently
		c.wantStats(t, "0/1")
		if !c.a.store.Seen().Has(grave.Version.Dot) {
			t.Error("what was collected is not seen any more")
		}
		// A node that still has the tombstone may send it back, for example in a read repair.
		c.put(t, "a", grave)
		time.Sleep(13 * time.Minute)
		c.wantHeld(t, "k", "nothing", "a")
		c.wantStats(t, "0/2")
	})
}

func TestCollectorPurgesOnlyStableTombstones(t *testing.T) {
	whileCollecting(t, "ab", func(t *testing.T, c *collecting) {
		for _, key := range []string{"k", "again", "twice"} {
			v := at(-10)
			v.Counter += uint64(len(key))
			c.put(t, "b", tombstone(key, v))
		}
		c.pull("b")
		time.Sleep(2 * time.Minute) // a round has begun
		c.put(t, "a", record("again", "v", at(-5)))
		c.put(t, "a", tombstone("twice", at(-4)))
		c.put(t, "a", tombstone("late", at(-3)))
		time.Sleep(10 * time.Minute)
		c.wantHeld(t, "k", "nothing", "a")
		c.wantHeld(t, "again", "v", "a")
		c.wantHeld(t, "twice", "gone", "a")
		c.wantHeld(t, "late", "gone", "a")
		c.wantStats(t, "2/1 b:2")
		pull(c.cluster["b"].store, c.a.store)
		c.pull("b")
		time.Sleep(9 * time.Minute) // the next round began without them
		c.wantHeld(t, "twice", "gone", "a")
		time.Sleep(12 * time.Minute)
		c.wantHeld(t, "twice", "nothing", "a")
		c.wantStats(t, "0/3")
	})
}

func TestCollectorAppliesTheMinimumAgePerTombstone(t *testing.T) {
	whileCollecting(t, "ab", func(t *testing.T, c *collecting) {
		c.put(t, "b", grave)
		c.pull("b")
		time.Sleep(5 * time.Minute) // a round is under way
		c.put(t, "b", tombstone("late", at(-3)))
		c.pull("b")
		if err := c.memory.Save(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(9 * time.Minute)
		c.wantHeld(t, "k", "nothing", "a")
		c.wantHeld(t, "late", "gone", "a")
		time.Sleep(8 * time.Minute)
		c.wantHeld(t, "late", "nothing", "a")
	})
}

func TestCollectorWaitsForANodeThatJoinsDuringARound(t *testing.T) {
	whileCollecting(t, "abd", func(t *testing.T, c *collecting) {
		c.a.members.rosters("ab")
		all := c.a.members.View().Members
		c.a.members.change(func(v *replication.View) { v.Members = all[:2] })
		c.put(t, "b", grave)
		c.pull("b")
		time.Sleep(5 * time.Minute)
		c.a.members.change(func(v *replication.View) { v.Members = all }) // d is a learner
		time.Sleep(time.Hour)
		c.wantHeld(t, "k", "gone", "a")
		c.wantStats(t, "1/0 d:1")
		c.a.members.change(func(v *replication.View) { v.Members = all[:2] }) // it was forgotten
		time.Sleep(12 * time.Minute)
		c.wantHeld(t, "k", "nothing", "a")
	})
}

func TestCollectorPurgesNothingWhileUnsynced(t *testing.T) {
	whileCollecting(t, "ab", func(t *testing.T, c *collecting) {
		c.a.members.synced("a", false)
		c.put(t, "b", grave)
		c.pull("b")
		time.Sleep(time.Hour)
		c.wantHeld(t, "k", "gone", "a")
		c.a.members.synced("a", true)
		time.Sleep(8 * time.Minute)
		c.a.members.synced("a", false) // one check while not synced discards the round
		time.Sleep(time.Minute)
		c.a.members.synced("a", true)
		time.Sleep(10 * time.Minute)
		c.wantHeld(t, "k", "gone", "a")
		time.Sleep(2 * time.Minute)
		c.wantHeld(t, "k", "nothing", "a")
	})
}

// freezing is a Members that blocks once, to simulate a frozen process.
type freezing struct {
	replication.Members
	next *atomic.Int64
}

func (m freezing) View() *replication.View {
	time.Sleep(time.Duration(m.next.Swap(0)))
	return m.Members.View()
}

// Messages to a frozen process stay queued, however long it is frozen.
func TestCollectorIgnoresTimeWhileTheProcessWasFrozen(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		var frozen atomic.Int64
		cl["a"].config.Members = freezing{cl["a"].members, &frozen}
		c := collect(t, cl)
		c.put(t, "b", grave)
		c.pull("b")
		time.Sleep(3 * time.Minute) // one to begin, two have passed
		for range 5 {
			frozen.Store(int64(time.Hour))
			time.Sleep(61 * time.Minute)
		}
		// Five checks were late, and so was the one after each of them.
		time.Sleep(2 * time.Minute)
		c.wantHeld(t, "k", "gone", "a")
		c.put(t, "a", older) // it waited in a socket
		c.wantHeld(t, "k", "gone", "a")
		time.Sleep(10 * time.Minute)
		c.wantHeld(t, "k", "nothing", "a")
	})
}

func TestCollectorKeepsATombstoneFromTheFuture(t *testing.T) {
	whileCollecting(t, "ab", func(t *testing.T, c *collecting) {
		c.put(t, "b", tombstone("future", at(3600)))
		c.pull("b")
		time.Sleep(50 * time.Minute)
		c.wantHeld(t, "future", "gone", "a")
		c.wantStats(t, "1/0 a:1")
		time.Sleep(22 * time.Minute)
		c.wantHeld(t, "future", "nothing", "a")
		c.wantStats(t, "0/1")
	})
}

func TestCollectorPurgesNothingIfTheSyncHistoryCannotBeSaved(t *testing.T) {
	whileCollecting(t, "ab", func(t *testing.T, c *collecting) {
		c.a.state.fail(errors.New("no room"))
		c.put(t, "b", grave)
		c.pull("b")
		time.Sleep(time.Hour)
		c.wantHeld(t, "k", "gone", "a")
		if !strings.Contains(c.log.String(), "no room") {
			t.Errorf("the log does not say why: %s", &c.log)
		}
		c.a.state.fail(nil)
		time.Sleep(12 * time.Minute)
		c.wantHeld(t, "k", "nothing", "a")
	})
}

// A client or node that finds no record must be able to detect that there was a tombstone.
func TestCollectorSavesTheCollectedSetBeforePurging(t *testing.T) {
	whileCollecting(t, "ab", func(t *testing.T, c *collecting) {
		c.a.state.onSave(func(name string) error {
			if name == "collected" {
				return errors.New("no room")
			}
			return nil
		})
		c.put(t, "b", grave)
		live := record("live", "v", at(-9)) // of the same origin, and later
		c.put(t, "b", live)
		c.pull("b")
		time.Sleep(time.Hour)
		c.wantHeld(t, "k", "gone", "a")
		if !strings.Contains(c.log.String(), "no room") {
			t.Errorf("the log does not say why: %s", &c.log)
		}
		c.a.state.fail(nil)
		time.Sleep(22 * time.Minute)
		c.wantHeld(t, "k", "nothing", "a")
		if got := c.memory.Collected(); !got.Has(grave.Version.Dot) || got.Has(live.Version.Dot) {
			t.Errorf("collected: got %v, want %v and not what came after it, %v", got, grave.Version.Dot, live.Version.Dot)
		}
	})
}

func TestCollectorRecoversFromADiskError(t *testing.T) {
	whileCollecting(t, "ab", func(t *testing.T, c *collecting) {
		c.put(t, "b", grave)
		c.pull("b")
		c.a.store.FailWrites(replication.ErrDiskFull)
		time.Sleep(time.Hour)
		c.wantStats(t, "1/0")
		if !strings.Contains(c.log.String(), replication.ErrDiskFull.Error()) {
			t.Errorf("the log does not say why: %s", &c.log)
		}
		c.a.store.FailWrites(nil)
		time.Sleep(12 * time.Minute)
		c.wantStats(t, "0/1")
	})
}

// counting is a store that counts the scans of all tombstones.
type counting struct {
	replication.Store
	looks *atomic.Int64
}

func (s counting) Tombstones() iter.Seq2[string, version.Version] {
	s.looks.Add(1)
	return s.Store.Tombstones()
}

func TestIdleCollectorNeitherScansNorSaves(t *testing.T) {
	var looks atomic.Int64
	counted := func(_ string, s replication.Store, _ *version.Clock) replication.Store { return counting{s, &looks} }
	inCluster(t, "ab", setup{store: counted}, func(t *testing.T, cl cluster) {
		c := collect(t, cl)
		c.put(t, "a", record("live", "v", at(-9)))
		saves := c.a.state.saved()
		time.Sleep(24 * time.Hour)
		if got := c.a.state.saved() - saves; got != 0 || looks.Load() != 0 {
			t.Errorf("without tombstones: %d looks and %d saves, want none", looks.Load(), got)
		}
		for i := range 5 {
			c.put(t, "a", tombstone(fmt.Sprint("k", i), at(-9+i)))
		}
		time.Sleep(24 * time.Hour)
		for range 100 {
			c.wantStats(t, "5/0 b:5")
		}
		if got := looks.Load(); got != 1 {
			t.Errorf("with tombstones that all wait for b: %d looks, want 1", got)
		}
		pull(cl["b"].store, c.a.store)
		c.pull("b")
		time.Sleep(12 * time.Minute)
		c.wantStats(t, "0/5")
	})
}

func TestStatsAreUpToDateWithinSeconds(t *testing.T) {
	var looks atomic.Int64
	counted := func(_ string, s replication.Store, _ *version.Clock) replication.Store { return counting{s, &looks} }
	inCluster(t, "abc", setup{store: counted}, func(t *testing.T, cl cluster) {
		c := collect(t, cl)
		c.wantStats(t, "0/0")
		c.put(t, "a", grave)
		c.wantStats(t, "1/0 b:1 c:1")
		c.put(t, "a", tombstone("other", at(-1)))
		time.Sleep(5 * time.Second)
		c.wantStats(t, "2/0 b:2 c:2")
		pull(c.cluster["b"].store, c.a.store)
		c.pull("b")
		if err := c.memory.Save(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		c.wantStats(t, "2/0 c:2")
		c.Stats().Blocked["c"] = 7
		c.wantStats(t, "2/0 c:2")
		// The same number of others.
		c.put(t, "a", record("other", "v", at(1)))
		c.put(t, "a", tombstone("another", at(2)))
		before := looks.Load()
		for range 100 {
			c.wantStats(t, "2/0 c:2")
		}
		if got := looks.Load() - before; got != 0 {
			t.Errorf("%d looks at once, want none", got)
		}
		time.Sleep(5 * time.Second)
		c.wantStats(t, "2/0 b:1 c:2")
	})
}

// While clients delete keys, every node blocks some tombstones at any time.
func TestCollectorReportsHowLongEachNodeHasBlockedPurging(t *testing.T) {
	whileCollecting(t, "abc", func(t *testing.T, c *collecting) {
		began := time.Now()
		deleted := 0
		for ; time.Since(began) < 24*time.Hour; time.Sleep(10 * time.Minute) {
			deleted++
			c.put(t, "a", tombstone(fmt.Sprint("k", deleted), at(int(time.Since(began).Seconds()))))
			pull(c.cluster["b"].store, c.a.store)
			time.Sleep(time.Minute)
			if got := c.Stats(); got.Blocked["b"] == 0 || got.BlockedFor["b"] > 12*time.Minute {
				t.Fatalf("%d tombstones wait for b, for %v; want some, for 12m at most", got.Blocked["b"], got.BlockedFor["b"])
			}
			c.pull("b")
		}
		if got := c.Stats().BlockedFor["c"]; got < 23*time.Hour || got > 25*time.Hour {
			t.Errorf("tombstones wait for c, which was never pulled from, for %v, want a day", got)
		}
	})
}

func TestCollectorLogsBlockingNodesHourly(t *testing.T) {
	whileCollecting(t, "abc", func(t *testing.T, c *collecting) {
		c.put(t, "a", grave)
		c.put(t, "b", grave)
		c.pull("b")
		time.Sleep(50 * time.Minute)
		told := func() int { return strings.Count(c.log.String(), "tombstones wait for a node: node=c number=1") }
		if got := told(); got != 0 {
			t.Errorf("told %d times before an hour has passed, want 0", got)
		}
		time.Sleep(10 * time.Hour)
		if got := told(); got < 9 || got > 10 {
			t.Errorf("told %d times in ten hours, want once an hour", got)
		}
		if strings.Contains(c.log.String(), "node=b") {
			t.Error("the log names one that blocks nothing")
		}
		c.pull("c")
		pull(c.cluster["c"].store, c.a.store)
		c.pull("c")
		time.Sleep(15 * time.Minute)
		if log := c.log.String(); strings.Count(log, "tombstones were collected: number=1 left=0") != 1 {
			t.Errorf("the log does not tell once what was collected: %s", log)
		}
	})
}

// This test runs all components on every node.
func TestCollectorPurgesOnAllNodesOnceAMemberReturns(t *testing.T) {
	inCluster(t, "abc", setup{tombstoneAge: time.Minute}, func(t *testing.T, cl cluster) {
		cl.run(t)
		remove := func(keys int) {
			for i := range keys {
				cl["a"].mustDelete(t, fmt.Sprintf("k%03d", i), replication.LevelDefault)
			}
		}
		wantLeft := func(when string, want int) {
			t.Helper()
			for id := range cl {
				if got := cl[id].store.TombstoneCount(); got != want {
					t.Errorf("%s: node %s has %d tombstones, want %d", when, id, got, want)
				}
			}
			cl.wantEqual(t, "abc")
		}
		cl["a"].put(t, 50, "k", "v")
		time.Sleep(5 * time.Second)
		remove(20)
		time.Sleep(90 * time.Second)
		wantLeft("all are there", 0)

		cl.spoil("c", refuses)
		cl["c"].peers.set("ab", refuses)
		time.Sleep(10 * time.Second)
		remove(40)
		time.Sleep(3 * time.Minute)
		for _, id := range []string{"a", "b"} {
			if got := cl[id].Collector.Stats(); got.Tombstones != 40 || got.Blocked["c"] != 40 || len(got.Blocked) != 1 {
				t.Errorf("node %s while c is away: %+v, want 40 that wait for c alone", id, got)
			}
		}
		for id := range cl {
			cl.spoil(id, nil)
		}
		time.Sleep(90 * time.Second)
		wantLeft("c is back", 0)
		cl.wantHeld(t, "k000", "nothing", "abc")
		cl.wantHeld(t, "k045", "v", "abc")
	})
}

// purgingEarly is like whileCollecting, but node a purges early while isShort is set. All nodes have
// the tombstone grave.
func purgingEarly(t *testing.T, test func(t *testing.T, c *collecting, isShort *atomic.Bool)) {
	t.Helper()
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		var isShort atomic.Bool
		cl["a"].config.PurgeEarly = func(age time.Duration) bool {
			if age != replication.MinTombstoneAge {
				t.Errorf("asked about an age of %v, want %v", age, replication.MinTombstoneAge)
			}
			return isShort.Load()
		}
		c := collect(t, cl)
		for id := range cl {
			c.put(t, id, grave)
		}
		test(t, c, &isShort)
	})
}

func TestEarlyPurgeWaitsForStabilityAndTheMinimumAge(t *testing.T) {
	purgingEarly(t, func(t *testing.T, c *collecting, isShort *atomic.Bool) {
		isShort.Store(true)
		c.pull("b")
		time.Sleep(time.Hour)
		c.wantHeld(t, "k", "gone", "a")

		time.Sleep(58 * time.Second) // so that the round begins just after the pull
		c.pull("c")
		time.Sleep(replication.MinTombstoneAge)
		c.wantHeld(t, "k", "gone", "a")
		time.Sleep(2 * time.Second)
		c.wantHeld(t, "k", "nothing", "a")
		if !c.memory.Collected().Has(grave.Version.Dot) {
			t.Error("the purge was not recorded, so watches and old copies cannot detect it")
		}
	})
}

func TestTombstonesArePurgedEarlyOnlyWhileMemoryIsShort(t *testing.T) {
	purgingEarly(t, func(t *testing.T, c *collecting, isShort *atomic.Bool) {
		c.pull("b")
		c.pull("c")
		time.Sleep(6 * time.Minute)
		c.wantHeld(t, "k", "gone", "a")
		isShort.Store(true)
		time.Sleep(time.Minute)
		c.wantHeld(t, "k", "nothing", "a")
	})
}

func TestMinimumTombstoneAgeOutlastsCallsAndPromises(t *testing.T) {
	longestCall := kv.RequestTimeout + kv.DefaultStragglerTimeout + kv.TransferTime(64<<20)
	if limit := max(2*longestCall, 2*kv.FenceTime); replication.MinTombstoneAge < limit {
		t.Errorf("got %v, want at least %v", replication.MinTombstoneAge, limit)
	}
}
