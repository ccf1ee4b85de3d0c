package replication_test

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// withSlowDisks gives the nodes in slow the given sync latency, and the others 4 ms.
func withSlowDisks(slow string, latency time.Duration) setup {
	return setup{store: func(id string, s replication.Store, _ *version.Clock) replication.Store {
		own := new(atomic.Int64)
		own.Store(int64(4 * time.Millisecond))
		if strings.Contains(slow, id) {
			own.Store(int64(latency))
		}
		return syncingStore{s, own, make(chan struct{}, 1)}
	}}
}

// countIncrements runs one client through each node in ids, which may repeat, and returns how many
// increments of one key they complete in four seconds of fake time. Every increment must succeed.
func countIncrements(t *testing.T, with setup, ids string) (count int64) {
	synctest.Test(t, func(t *testing.T) {
		cl := newCluster(t, "abc", with)
		cl.spoil("abc", takes(time.Millisecond))
		end := time.Now().Add(4 * time.Second)
		var done atomic.Int64
		var clients sync.WaitGroup
		for id := range strings.SplitSeq(ids, "") {
			clients.Go(func() {
				for time.Now().Before(end) {
					cl.increment(t, id)
					done.Add(1)
				}
			})
		}
		clients.Wait()
		count = done.Load()
		record, _, err := cl["a"].Get(t.Context(), "k", replication.LevelQuorum)
		if err != nil || string(record.Value) != strconv.FormatInt(count, 10) {
			t.Errorf("the counter is %q after %d increments: %v", record.Value, count, err)
		}
		time.Sleep(time.Hour) // the slow disk works off its queue
	})
	return count
}

// The arbiter of the key is a.
func TestOneSlowDiskDoesNotSetThePaceOfAContendedKey(t *testing.T) {
	for _, test := range []struct{ name, slow, clients string }{
		{"one client at a time", "c", "a"},
		{"one coordinator", "c", "aaaa"},
		{"two coordinators", "c", "aabb"},
		{"slow arbiter", "a", "bbcc"},
		{"slow coordinator", "a", "aabbcc"},
	} {
		t.Run(test.name, func(t *testing.T) {
			healthy := countIncrements(t, withSlowDisks("", 0), test.clients)
			slowed := countIncrements(t, withSlowDisks(test.slow, 200*time.Millisecond), test.clients)
			if 2*slowed < healthy {
				t.Errorf("%d increments with a slow disk, and %d without", slowed, healthy)
			}
		})
	}
}

// No write precedes the updates, so the first leases are granted before the latency is known.
func TestManyClientsShareAKeyWhenAllDisksAreSlow(t *testing.T) {
	const clients = 66
	count := countIncrements(t, withSlowDisks("abc", 100*time.Millisecond), strings.Repeat("abc", clients/3))
	if count < clients {
		t.Errorf("%d clients completed %d increments", clients, count)
	}
}

func TestReceiptSeparatesTheWaitForAKeyFromTheWrite(t *testing.T) {
	const latency = 100 * time.Millisecond
	inCluster(t, "a", withSlowDisks("a", latency), func(t *testing.T, cl cluster) {
		var clients sync.WaitGroup
		for range 5 { // each needs its own round
			clients.Go(func() {
				began := time.Now()
				receipt, err := cl["a"].PutIf(t.Context(), "k", nil, "", replication.LevelDefault, func(replication.Meta) bool { return true })
				if writing := time.Since(began) - receipt.KeyWait; err != nil || writing < latency || writing > 2*latency {
					t.Errorf("%v of %v were not spent waiting, want about %v; error: %v", writing, time.Since(began), latency, err)
				}
			})
		}
		clients.Wait()
	})
}
