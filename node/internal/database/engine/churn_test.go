package engine

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// forKeys calls use for the keys 9/NAME0 and so on, in one transaction.
func (n *backupNode) forKeys(name string, count int, use func(tx *Tx, key string)) {
	n.t.Helper()
	n.must(n.Engine.Do(n.t.Context(), 9, func(tx *Tx) error {
		for i := range count {
			use(tx, fmt.Sprint("9/", name, i))
		}
		return nil
	}))
}

func (n *backupNode) inLane(run func(tx *Tx)) {
	n.t.Helper()
	n.forKeys("", 1, func(tx *Tx, _ string) { run(tx) })
}

func (n *backupNode) countCached(name string) (count int) {
	n.inLane(func(tx *Tx) {
		count = 0
		for key := range tx.round.cache.items {
			if strings.HasPrefix(key, "9/"+name) {
				count++
			}
		}
	})
	return count
}

func putEmpty(tx *Tx, key string) { tx.Put(key, Value{Exists: true}) }

func TestDeadKeysLeaveTheCache(t *testing.T) {
	const live, rounds, perRound = 1500, 30, 200
	for name, churn := range map[string]func(n *backupNode, name string){
		"missing": func(n *backupNode, name string) {
			n.forKeys(name, perRound, func(tx *Tx, key string) { tx.Get(key) })
		},
		"deleted": func(n *backupNode, name string) {
			n.forKeys(name, perRound, putEmpty)
			n.forKeys(name, perRound, func(tx *Tx, key string) { tx.Delete(key) })
		},
		"deleted by another node": func(n *backupNode, name string) {
			n.forKeys(name, perRound, func(tx *Tx, key string) {
				c := tx.round.cache
				c.add(&item{key: key, Exists: true})
				c.items[key].epoch--
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBackupNode(t, func(t *testing.T, n *backupNode) {
				n.inLane(func(tx *Tx) { tx.cfg.CacheBytes = math.MaxInt64 })
				n.forKeys("live", live, putEmpty)
				n.inLane(func(tx *Tx) { tx.Watch("9/watched") })
				go n.Engine.Await(t.Context(), 9, &Transaction{Run: func(tx *Tx) error {
					tx.Get("9/awaited")
					return ErrWouldBlock
				}}, []string{"9/awaited"})
				synctest.Wait()
				for i := range rounds {
					churn(n, fmt.Sprint("dead", i, "-"))
				}
				if got := n.countCached("dead"); got > live {
					t.Errorf("got %d dead keys in the cache under load, want at most %d", got, live)
				}
				time.Sleep(watchTime / 2)
				if got := n.countCached("dead"); got > 50 {
					t.Errorf("got %d dead keys in the idle cache, want almost none", got)
				}
				for name, want := range map[string]int{"live": live, "watched": 1, "awaited": 1} {
					if got := n.countCached(name); got != want {
						t.Errorf("got %d %s keys in the cache, want %d", got, name, want)
					}
				}
			})
		})
	}
}

func (n *backupNode) putExpiring(name string, count int, ends time.Time) {
	n.forKeys(name, count, func(tx *Tx, key string) { tx.Put(key, Value{Exists: true, Ends: ends.UnixMilli()}) })
}

func (n *backupNode) countKeys() int64 { return n.Store.LocalHead(9, nil).Keys }

func TestExpiryKeepsUpWithWrites(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		const perRound, rounds = 2 * sweepBatch, 24
		n.CommitTime.Store(int64(100 * time.Millisecond))
		var halfway int64
		for i := range rounds {
			now, _ := n.Replica.ClusterTime()
			n.putExpiring(fmt.Sprint(i, "-"), perRound, now.Add(time.Millisecond))
			if i == rounds/2 {
				halfway = n.countKeys()
			}
		}
		if got := n.countKeys(); got > halfway+3*perRound {
			t.Errorf("the database has grown from %d to %d keys, although each expires immediately", halfway, got)
		}
	})
}

func TestMassExpiryLeavesHalfOfTheTimeToClients(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		const batches, commitTime = 8, 50 * time.Millisecond
		now, _ := n.Replica.ClusterTime()
		for i := range batches {
			n.putExpiring(fmt.Sprint(i, "-"), sweepBatch, now.Add(time.Second))
		}
		n.CommitTime.Store(int64(commitTime))
		awaitAtMost := func(keys int64) time.Time {
			for n.countKeys() > keys {
				time.Sleep(commitTime / 10)
			}
			return time.Now()
		}
		began := awaitAtMost((batches - 1) * sweepBatch)
		if each := awaitAtMost(0).Sub(began) / (batches - 1); each < commitTime*3/2 {
			t.Errorf("a batch expires every %v, although its commit takes %v", each, commitTime)
		}
	})
}

func TestExpiryBatchFollowsTheGrowthOfTheBacklog(t *testing.T) {
	var b expiryBacklog
	for i, step := range []struct {
		keys    int64
		want    int
		hasMore bool
	}{
		{10_000, sweepBatch, false},
		{20_000, sweepBatch, true}, // no expired key was left
		{20_300, sweepBatch + 300, true},
		{90_000, maxExpiryBatch, true},
		{19_000, sweepBatch, true},
		{19_100, sweepBatch + 100, false},
		{30_000, sweepBatch, false},
	} {
		if got := b.nextBatch(step.keys); got != step.want {
			t.Errorf("step %d: got a batch of %d, want %d", i, got, step.want)
		}
		b.exists = step.hasMore
	}
}

func TestAnIdleDatabaseLeavesCacheToOthers(t *testing.T) {
	withBackupNode(t, func(t *testing.T, n *backupNode) {
		e := n.Engine
		n.forKeys("key", int(e.cfg.CacheBytes/itemOverhead), putEmpty)
		time.Sleep(2 * dormantPause)
		if got := e.limits.cached.Load(); got > e.cfg.CacheBytes*3/4 || got < e.cfg.CacheBytes/2 {
			t.Errorf("an idle database has %d of %d bytes, want about three quarters", got, e.cfg.CacheBytes)
		}
		e.limits.cached.Add(e.cfg.CacheBytes) // as if a busy database had taken the rest
		time.Sleep(2 * dormantPause)
		n.inLane(func(tx *Tx) {
			if c := tx.round.cache; len(c.items) > 0 || c.peak > 0 {
				t.Errorf("got %d items in a map for %d, want neither", len(c.items), c.peak)
			}
		})
	})
}
