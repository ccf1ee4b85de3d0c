package engine_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// runCopyOfZero copies the keys without a number under faults. Database 0 must be whole whenever it is ready.
func runCopyOfZero(w *world) {
	ctx := context.Background()
	sources := make(map[string]string) // by their keys in database 0
	for i := range 8 {
		sources[fmt.Sprint("0/key", i)] = fmt.Sprint("key", i)
		sources[fmt.Sprint("0/-early", i)] = fmt.Sprint("-early", i)
		sources[fmt.Sprint("0/own", i)] = fmt.Sprint("0/own", i)
	}
	for _, key := range append(slices.Sorted(maps.Values(sources)), "5/other") {
		w.await(stuck, func() error {
			_, err := w.pick().router.Write(ctx, replication.Write{Key: key, Value: valueOf(key), Level: replication.LevelAll})
			return err
		})
	}
	copyOn := func(p *process) error {
		_, err := p.databases.Catalogue.CopyZero(p.life, head.Settings{}, false)
		return err
	}
	check := func() error {
		p := w.pick()
		if err := p.databases.Catalogue.Use(ctx, 0, replication.LevelQuorum, true); err != nil {
			return err
		}
		var keys int64
		var wrong []string
		err := p.databases.Engine.Do(ctx, 0, func(tx *engine.Tx) error {
			keys = tx.Len()
			wrong = nil
			for _, key := range []string{"0/-early0", "0/own7", "0/key7"} {
				if !slices.Equal(tx.Get(key).Bytes, valueOf(sources[key])) {
					wrong = append(wrong, key)
				}
			}
			return nil
		})
		if err == nil && (keys != int64(len(sources)) || wrong != nil) {
			w.report(lostWrite, "database 0 has %d of %d keys, and wrong values in %v", keys, len(sources), wrong)
		}
		return err
	}
	w.await(stuck, func() error { return w.pick().databases.Catalogue.MarkShared(ctx) })
	w.underFaults(func() { _ = copyOn(w.pick()) }, func() { _ = check() }) // faults cause errors
	w.await(stuck, func() error { return copyOn(w.pick()) })
	w.await(stuck, check)
	w.count("conversions")
}

// runDormantDatabase checks that the maintenance of a database that has been empty resumes without delay.
func runDormantDatabase(w *world) {
	w.create()
	for range 4 {
		time.Sleep(10*time.Second + w.upTo(5*time.Second))
		must(0, w.do(false, func(p *process, tx *engine.Tx) error {
			now, _ := p.Replica.ClusterTime()
			tx.Put("9/lease", engine.Value{Exists: true, Ends: now.Add(100 * time.Millisecond).UnixMilli()})
			return nil
		}))
		time.Sleep(2 * time.Second)
		if info := must(w.pick().databases.Catalogue.Info(context.Background(), database)); info.Keys != 0 {
			w.report(wrongExpiry, "an expired key of a dormant database has not been deleted")
		}
	}
}
