package replication_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// blockedReads is a store without a cache, whose reads wait until release is closed.
type blockedReads struct {
	replication.Store
	started chan string
	release chan struct{}
}

func (*blockedReads) Cached(string) (record replication.Record, cached bool, err error) { return }

func (s *blockedReads) Get(key string) (replication.Record, error) {
	s.started <- key
	<-s.release
	return s.Store.Get(key)
}

func TestPrefetchLimitsConcurrentReads(t *testing.T) {
	const keys = 40
	startAll := func(_ *testing.T, n *node) {
		for i := range keys {
			n.Replica.Prefetcher.Start(fmt.Sprint("k", i), false)
		}
	}
	for name, c := range map[string]struct {
		size, want int
		read       func(*testing.T, *node)
	}{
		"backup":                 {10, 8, func(t *testing.T, n *node) { backedUp(t, n) }},
		"backup of large values": {1 << 20, 1, func(t *testing.T, n *node) { backedUp(t, n) }},
		"pull": {10, 8, func(t *testing.T, n *node) {
			source := offersOf(t, n.Replica.Store, paging{bytes: 1 << 20, records: keys / 2})
			pages(t, source, open(t, source, "b", new(seen.Set)))
		}},
		"many callers":                   {10, 16, startAll},
		"many callers with large values": {1 << 20, 8, startAll},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := &blockedReads{started: make(chan string, 2*keys), release: make(chan struct{})}
				cl := newCluster(t, "a", setup{store: func(_ string, s replication.Store, _ *version.Clock) replication.Store {
					store.Store = s
					return store
				}})
				for i := range keys {
					store.Apply([]replication.Record{record(fmt.Sprint("k", i), strings.Repeat("v", c.size), at(i+1))})
				}
				var reader sync.WaitGroup
				reader.Go(func() { c.read(t, cl["a"]) })
				time.Sleep(replication.DefaultSilence / 2) // of fake time
				if got := len(store.started); got != c.want {
					t.Errorf("got %d concurrent reads, want %d", got, c.want)
				}
				close(store.release)
				reader.Wait()
				synctest.Wait()
			})
		})
	}
}

// endlessWarmUp is a store whose warm-up delays reads until release is closed.
type endlessWarmUp struct {
	replication.Store
	release chan struct{}
}

func (s *endlessWarmUp) YieldToWarmUp() (done func()) {
	<-s.release
	return func() {}
}

func TestWriteDoesNotShareAReadThatYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &endlessWarmUp{release: make(chan struct{})}
		defer close(store.release)
		cl := newCluster(t, "a", setup{store: func(_ string, s replication.Store, _ *version.Clock) replication.Store {
			store.Store = s
			return store
		}})
		prefetcher := cl["a"].Replica.Prefetcher
		prefetcher.Start("session", true)
		select {
		case <-prefetcher.Start("session", false).Done:
		case <-time.After(time.Minute):
			t.Error("the read for a write waits for the warm-up")
		}
	})
}
