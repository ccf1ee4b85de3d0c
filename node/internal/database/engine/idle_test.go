package engine_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
)

func TestIdleNodesReleaseTheHeadsThatTheyHaveRead(t *testing.T) {
	for name, c := range map[string]struct {
		size  int
		after time.Duration
	}{"small": {10, 8 * time.Second}, "large": {100 << 10, 1500 * time.Millisecond}} {
		t.Run(name, func(t *testing.T) {
			check(t, func(w *world) {
				all := w.startWithOldValue()
				all[0].writeBackPause.Store(int64(500 * time.Millisecond)) // keeps the entry in the head
				must(0, w.setOn(all[0], checkedKey, strings.Repeat("v", c.size)))
				time.Sleep(100 * time.Millisecond) // until all nodes have the head
				heads := map[string]engine.HeadRef{"local read": all[2].databases.Engine.SharedHead(database)}
				for reader, p := range map[string]*process{"lane": all[1], "direct read": all[2]} {
					must(0, w.doOn(p, reader != "lane", func(_ *process, tx *engine.Tx) error {
						heads[reader] = engine.BaseOf(tx)
						tx.Get(otherKey)
						return nil
					}))
				}
				if heads["lane"].IsReleased() {
					w.report(stuck, "the lane has released a head that it has just used")
				}
				time.Sleep(c.after)
				for reader, h := range heads {
					if !h.IsReleased() {
						w.report(leftover, "the head of a %s is still in memory", reader)
					}
				}
				for _, p := range all {
					w.wantChecked(p, strings.Repeat("v", c.size))
				}
			})
		})
	}
}

func TestADatabaseWithKeysSleepsUntilOneExpires(t *testing.T) {
	for _, ttl := range []time.Duration{14 * time.Second, 16 * time.Second} { // at most one meets a periodic wakeup
		check(t, func(w *world) {
			all := w.startWithOldValue()
			w.expireChecked(all[0], ttl)
			time.Sleep(ttl - 1234*time.Millisecond)
			for _, p := range all {
				if !p.databases.Engine.IsDormant(database) {
					w.report(stuck, "the idle database is awake on %s", p)
				}
			}
			time.Sleep(2 * time.Second)
			if info := must(all[0].databases.Catalogue.Info(context.Background(), database)); info.Keys != 1 {
				w.report(wrongExpiry, "got %d keys, want only the one without a TTL", info.Keys)
			}
		})
	}
}

func TestOnlyTheMaintainingNodeScansABacklog(t *testing.T) {
	check(t, func(w *world) {
		all := w.startWithOldValue()
		must(0, w.doOn(all[0], false, func(p *process, tx *engine.Tx) error {
			now, _ := p.Replica.ClusterTime()
			for i := range 1500 {
				tx.Put(fmt.Sprint(dataPrefix, i), engine.Value{Exists: true, Ends: now.Add(100 * time.Millisecond).UnixMilli()})
			}
			return nil
		}))
		scanners := make(map[*process]bool)
		for range 90 {
			time.Sleep(10 * time.Millisecond)
			for _, p := range all {
				if p.databases.Engine.HasScanned() {
					scanners[p] = true
				}
			}
		}
		if len(scanners) != 1 || !scanners[all[0]] {
			w.report(wrongExpiry, "the nodes %v have scanned, want only %s", scanners, all[0])
		}
	})
}
