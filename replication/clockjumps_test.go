//go:build system

package replication_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
)

// A value lives for its full TTL whichever clocks are set, even while no node runs.
func TestTTLIsExactDespiteClockJumps(t *testing.T) {
	for _, ids := range []string{"a", "ab", "abc", "abcd"} {
		for _, jumping := range []string{"a", ids} {
			for _, jump := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
				for _, restarting := range []string{"", ids} {
					t.Run(fmt.Sprintf("%s of %s by %v, %q restart", jumping, ids, jump, restarting), func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) { livesThroughJump(t, ids, jumping, jump, restarting) })
					})
				}
			}
		}
	}
}

// A new machine adopts the cluster time before it expires anything, even if the wall clocks were
// set earlier.
func TestNewNodeAdoptsTheClusterTime(t *testing.T) {
	for _, ids := range []string{"ab", "abc"} {
		for _, jump := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
			runInCluster(t, fmt.Sprint(ids, jump), ids, setup{jumps: new(atomic.Int64), jumping: ids, boot: "1"}, func(t *testing.T, cl cluster) {
				for _, id := range strings.Split(ids, "")[1:] {
					cl[id].syncer(t)
				}
				_, stop := cl["a"].catchUp()
				time.Sleep(4 * time.Second)
				cl["a"].with.jumps.Store(int64(jump))
				ends := time.Now().Add(time.Hour)
				cl.putFor(t, "b", "k", "v", time.Hour)
				stop()
				cl["a"].Close()
				if err := cl["a"].state.RemoveState("cluster-time"); err != nil {
					t.Fatal(err)
				}
				cl["a"].with.boot = "2"
				cl["a"].start(t)
				cl["a"].syncer(t)
				time.Sleep(10 * time.Second)
				for id, n := range cl {
					if got := cl.shows(t, id, "k", replication.LevelDefault); got != "v" {
						t.Errorf("%s shows %s", id, got)
					}
					if off := -time.Until(n.Replica.Time.Now()); off.Abs() > time.Second {
						t.Errorf("%s is off by %v", id, off)
					}
				}
				time.Sleep(time.Until(ends) + 3*time.Second)
				if got := cl.shows(t, "a", "k", replication.LevelDefault); got != "gone" {
					t.Errorf("after its end: got %s", got)
				}
			})
		}
	}
}

// Machines without a battery-backed clock start two or more hours behind, until NTP responds.
func TestTTLSurvivesWrongClocksAfterAPowerCut(t *testing.T) {
	const off, ttl = 2 * time.Hour, time.Hour
	for _, behind := range []time.Duration{off, off + 24*time.Hour} {
		runInCluster(t, behind.String(), "abc", setup{jumps: new(atomic.Int64), jumping: "abc", boot: "1"}, func(t *testing.T, cl cluster) {
			stops := make(map[string]func())
			for id, n := range cl {
				_, stops[id] = n.catchUp()
			}
			time.Sleep(4 * time.Second)
			cl.putFor(t, "a", "before", "v", ttl)
			for _, stop := range stops {
				stop()
			}
			time.Sleep(off)
			cl["a"].with.jumps.Store(-int64(behind))
			for _, n := range cl {
				n.Close()
				n.with.boot = "2"
				n.start(t)
			}
			cl.run(t)
			time.Sleep(4 * time.Second)
			ends := time.Now().Add(ttl)
			cl.putFor(t, "b", "after", "v", ttl)
			time.Sleep(time.Minute)
			cl["a"].with.jumps.Store(0)
			time.Sleep(time.Until(ends) - time.Second)
			for id, n := range cl {
				if got := cl.shows(t, id, "after", replication.LevelDefault); got != "v" {
					t.Errorf("a second before its end, %s shows %s", id, got)
				}
				record, err := n.store.Get("after")
				if off := time.UnixMilli(n.Replica.Time.ToWall(record.Ends)).Sub(ends); err != nil || off.Abs() > time.Second {
					t.Errorf("%s tells that it ends %v later than it does, %v", id, off, err)
				}
			}
			time.Sleep(3 * time.Second)
			for _, key := range []string{"before", "after"} {
				if got := cl.shows(t, "c", key, replication.LevelDefault); got != "gone" {
					t.Errorf("after the end of what was put last, %s is %s", key, got)
				}
			}
		})
	}
}
