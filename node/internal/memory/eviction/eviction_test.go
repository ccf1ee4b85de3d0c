package eviction

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

const block = 4096

// testStore is a real index, which all evictors of a test share. The tree of the key K is "-/page/K~".
type testStore struct {
	*index.Index
	mu      sync.Mutex
	writes  uint64
	garbage []string
	random  *rand.Rand
}

func newTestStore() *testStore {
	s := &testStore{Index: index.New(0, nil), random: rand.New(rand.NewPCG(1, 2))}
	s.FinishLoading()()
	return s
}

func (s *testStore) Sample(prefix string, except []string, size int) ([]replication.Entry, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Index.Sample(prefix, except, size, s.random.IntN)
}

func (s *testStore) SampleExpiring(prefix string, except []string, size int) ([]replication.Entry, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Index.SampleExpiring(prefix, except, size, s.random.IntN)
}

func (s *testStore) TreeOf(key string) string { return replication.PagePrefix + key + "~" }

func (s *testStore) Garbage(string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.garbage
}

func (s *testStore) write(key string, meta replication.Meta) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes++
	meta.Version.Timestamp = version.WriteBackAt(int64(s.writes), version.ByClient)
	meta.Version.Dot = version.Dot{Origin: 1, Counter: s.writes}
	s.Set(index.Entry{Key: key, Meta: meta})
	if meta.Deleted && s.Usage(s.TreeOf(key)).Bytes > 0 {
		s.garbage = append(s.garbage, s.TreeOf(key))
	}
}

// fill writes the keys from prefix00000 on, in that order.
func (s *testStore) fill(prefix string, count int) {
	for i := range count {
		s.write(fmt.Sprintf("%s%05d", prefix, i), replication.Meta{})
	}
}

func (s *testStore) delete(_ context.Context, entries []replication.Entry) (deleted int, _ error) {
	time.Sleep(time.Millisecond) // concurrent evictors choose their keys meanwhile
	for _, e := range entries {
		if current, _ := s.Find(e.Key); current.Meta.Version == e.Version {
			s.write(e.Key, replication.Meta{Deleted: true})
			deleted++
		}
	}
	return deleted, nil
}

func (s *testStore) keys(prefix string) (keys []string) {
	for e := range s.Scan("") {
		if strings.HasPrefix(e.Key, prefix) && !e.Meta.Deleted {
			keys = append(keys, e.Key)
		}
	}
	return keys
}

// config returns the configuration for a node with a write token for each of the given attributes.
func (s *testStore) config(t *testing.T, attributes ...string) Config {
	text := ""
	for i, words := range attributes {
		text += fmt.Sprintf("write token-of-application-%d %s\n", i, words)
	}
	tokens, err := token.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return Config{
		Store: s, Pages: s, Scopes: tokens.Scopes, Delete: s.delete, Logger: hclog.NewNullLogger(),
		MemoryTarget: func() int64 { return math.MaxInt32 },
		IsSynced:     func() bool { return true },
		CheckMembers: func(token.Scope) error { return nil },
		IsMember:     func() bool { return true },
	}
}

// runFor runs one evictor for each configuration, in fake time. If isWritten is set, clients have just written
// to database 1 through each of them. It returns the cache of the first.
func runFor(t *testing.T, d time.Duration, isWritten bool, configs ...Config) (first *Cache) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), d)
		defer cancel()
		var running sync.WaitGroup
		for i, cfg := range configs {
			e := New(cfg)
			if isWritten {
				e.Cache("1/").NoteWrite()
			}
			if i == 0 {
				first = e.Cache("1/")
			}
			running.Go(func() { e.Run(ctx) })
		}
		running.Wait()
	})
	return first
}

func TestTheOldestKeysGoFirstWhateverTheirTTL(t *testing.T) {
	s := newTestStore()
	s.write("1/old", replication.Meta{})
	s.write("1/late", replication.Meta{Ends: 2000})
	s.write("1/new", replication.Meta{})
	s.write("1/soon", replication.Meta{Ends: 1000})
	for _, step := range []struct{ limit, want string }{
		{"16KiB", "[1/late 1/new 1/old 1/soon]"},
		{"12KiB", "[1/late 1/new 1/soon]"},
		{"8KiB", "[1/new 1/soon]"},
		{"4KiB", "[1/soon]"},
	} {
		runFor(t, time.Second, true, s.config(t, "db=1 evict=true max-size="+step.limit))
		if got := fmt.Sprint(s.keys("1/")); got != step.want {
			t.Errorf("with a limit of %s: got %s, want %s", step.limit, got, step.want)
		}
	}
}

func TestSamplingKeepsTheNewestKeysAndConcurrentNodesEvictLittleMore(t *testing.T) {
	const target = 9500
	for _, nodes := range []int{1, 5} {
		s := newTestStore()
		s.fill("1/", 20_000)
		configs := make([]Config, nodes)
		for i := range configs {
			configs[i] = s.config(t, fmt.Sprint("db=1 evict=true max-size=", 10_000*block))
		}
		runFor(t, time.Second, true, configs...)
		if left := len(s.keys("1/")); left > target+maxBatch/2 || left < target-(nodes-1)*target/32 {
			t.Errorf("%d nodes have left %d keys, want about %d", nodes, left, target)
		}
		if newest := len(s.keys("1/15")) + len(s.keys("1/19")); newest != 2000 {
			t.Errorf("%d nodes have evicted %d keys of the newest quarter", nodes, 2000-newest)
		}
	}
}

func TestOnlyTheInnermostScopeDecides(t *testing.T) {
	s := newTestStore()
	for _, prefix := range []string{"1/locks/", "1/locks/cache/", "10/", "1", "2/", "1/a", "1/z"} {
		s.fill(prefix, 5)
	}
	runFor(t, time.Minute, true, s.config(t,
		"db=1 evict=true max-size=48KiB", "db=1 prefix=locks/", "db=1 prefix=locks/cache/ evict=true", "db=2 max-size=4KiB"))
	for prefix, want := range map[string]int{"1/locks/": 10, "10/": 5, "100": 5, "2/": 5, "1/a": 0, "1/z": 2} {
		if got := len(s.keys(prefix)); got != want {
			t.Errorf("%s has %d keys, want %d", prefix, got, want)
		}
	}
}

func TestACacheIsNotEmptiedForKeysThatCannotBeEvicted(t *testing.T) {
	s := newTestStore()
	s.fill("1/locks/", 5)
	s.fill("1/a", 5)
	c := runFor(t, time.Minute, true, s.config(t, "db=1 evict=true max-size=16KiB", "db=1 prefix=locks/"))
	if len(s.keys("1/")) != 10 || !strings.Contains(c.Obstacle(), "narrower scopes") {
		t.Errorf("got the keys %v and the obstacle %q", s.keys("1/"), c.Obstacle())
	}
}

func TestTombstonesDoNotCountAsExcessMemory(t *testing.T) {
	s := newTestStore()
	s.fill("1/", 1000)
	cfg := s.config(t, "db=1 evict=true")
	target := s.Footprint("1/").ValueBytes / 4
	cfg.MemoryTarget = func() int64 { return target }
	if c := runFor(t, time.Minute, true, cfg); len(s.keys("1/")) != 250 || c.evicted.Load() != 750 {
		t.Errorf("%d keys are left and %d were counted, want 250 and 750", len(s.keys("1/")), c.evicted.Load())
	}
}

func TestPagesCountAsFreedBeforeTheyAreSwept(t *testing.T) {
	s := newTestStore()
	s.fill("1/", 10)
	s.fill(s.TreeOf("1/00000"), 8)
	runFor(t, time.Minute, true, s.config(t, "db=1 evict=true max-size=40KiB"))
	if keys := s.keys("1/"); len(keys) != 9 || keys[0] != "1/00001" {
		t.Errorf("got %v, want all keys but the large one", keys)
	}
}

func TestANodeWithoutWritersTakesOverOnlyAboveTheLimit(t *testing.T) {
	s := newTestStore()
	cfg := s.config(t, "db=1 evict=true max-size=400KiB")
	for _, step := range []struct {
		keys int
		time time.Duration
		want int
	}{{100, time.Minute, 100}, {101, takeoverTime / 2, 101}, {101, 2 * takeoverTime, 95}} {
		s.fill("1/", step.keys)
		if runFor(t, step.time, false, cfg); len(s.keys("1/")) != step.want {
			t.Errorf("%d keys after %v: %d are left, want %d", step.keys, step.time, len(s.keys("1/")), step.want)
		}
	}
}

func TestASmallExcessWaitsForAFullerBatch(t *testing.T) {
	s := newTestStore()
	for _, step := range []struct{ keys, want int }{{97, 97}, {98, 95}} {
		s.fill("1/", step.keys)
		if runFor(t, time.Second, true, s.config(t, "db=1 evict=true max-size=400KiB")); len(s.keys("1/")) != step.want {
			t.Errorf("of %d keys, %d are left, want %d", step.keys, len(s.keys("1/")), step.want)
		}
	}
}

func TestNothingIsEvictedByANodeThatIsBehindOrBeforeAllMembersAreUpgraded(t *testing.T) {
	s := newTestStore()
	s.fill("1/", 10)
	outdated := s.config(t, "db=1 evict=true max-size=4KiB")
	behind := outdated
	behind.IsSynced = func() bool { return false }
	outdated.CheckMembers = func(token.Scope) error { return errkind.Errorf(errors.ErrUnsupported, "Upgrade b first.") }
	if c := runFor(t, time.Minute, true, outdated, behind); len(s.keys("1/")) != 10 || c.Obstacle() != "Upgrade b first." {
		t.Errorf("got the keys %v and the obstacle %q", s.keys("1/"), c.Obstacle())
	}
}

func TestAReplicaEvictsOnlyForTheSizeLimitOfItsOwnClients(t *testing.T) {
	for isWritten, want := range map[bool]int{false: 10, true: 4} {
		s := newTestStore()
		s.fill("1/", 10)
		replica := s.config(t, "db=1 evict=true max-size=16KiB")
		replica.IsMember = func() bool { return false }
		replica.MemoryTarget = func() int64 { return 1 }
		runFor(t, time.Minute, isWritten, replica)
		if got := len(s.keys("1/")); got != want {
			t.Errorf("with writes of its clients %t: %d keys remain, want %d", isWritten, got, want)
		}
	}
}

func TestVolatileEvictionFindsTheFewKeysWithATTLAndSparesTheOthers(t *testing.T) {
	s := newTestStore()
	s.fill("1/", 20_000)
	for i := range 10 {
		s.write(fmt.Sprintf("1/%05d-ttl", i*2000), replication.Meta{Ends: 1000})
	}
	const volatile = "db=1 evict=volatile max-size=400KiB"
	c := runFor(t, time.Second, true, s.config(t, volatile, "db=1"))
	if u := s.Usage("1/"); u.Keys != 20_000 || u.Expiring != 0 || !strings.Contains(c.Obstacle(), "without a TTL") {
		t.Errorf("got %+v and the obstacle %q", u, c.Obstacle())
	}
	runFor(t, time.Second, true, s.config(t, volatile, "db=1 evict=true", volatile))
	if u := s.Usage("1/"); u.Keys > 100 {
		t.Errorf("%d keys are left although a token of the scope evicts all keys", u.Keys)
	}
}
