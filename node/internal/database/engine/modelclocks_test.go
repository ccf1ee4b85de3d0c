package engine_test

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

var restoredKeys = []string{"9/a", "9/b", "9/c"}

// setClocks sets all wall clocks, and waits until the nodes trust them.
func (w *world) setClocks(skew time.Duration) {
	w.note("all clocks get the skew %v", skew)
	for _, p := range w.all() {
		p.skew.Store(int64(skew))
	}
	time.Sleep(90 * time.Second)
}

// restore replaces the content of the database by restoredKeys with the given value.
func (w *world) restore(p *process, value string) error {
	ctx := context.Background()
	var records []replication.Record
	for _, key := range restoredKeys {
		records = append(records, replication.Record{Key: key, Value: []byte(value)})
	}
	r, err := p.databases.Recovery.BeginRestore(ctx, database, true)
	if err == nil {
		err = r.Write(ctx, records)
	}
	if err == nil {
		err = r.Finish(ctx, nil, false)
	}
	w.note("%s: the restore of %q returns %v", p, value, err)
	return err
}

// wantValues reports a violation unless the database has exactly restoredKeys with the given values.
func (w *world) wantValues(a anomaly, want ...string) {
	time.Sleep(5 * time.Second) // the entries leave the head
	for _, p := range w.all() {
		var got []string
		var count int64
		err := p.databases.Engine.Do(context.Background(), database, func(tx *engine.Tx) error {
			got = nil
			for _, key := range restoredKeys {
				got = append(got, string(tx.Get(key).Bytes))
			}
			count = tx.Len()
			return nil
		})
		if err == nil {
			w.count("audits")
		}
		if err == nil && (!slices.Equal(got, want) || count != int64(len(want))) {
			w.report(a, "%s has the values %q and counts %d keys, want %q", p, got, count, want)
		}
	}
}

// runRestores restores and drops the database under faults, while its keys get tombstones from wrong clocks.
func runRestores(w *world) {
	ctx := context.Background()
	if w.draw(2) == 0 {
		w.setClocks(time.Hour)
		for _, p := range w.all() { // the nodes are corrected one by one
			time.AfterFunc(w.upTo(faultTime), func() { p.skew.Store(0) })
		}
	}
	cycle := func() {
		p := w.pick()
		if !p.databases.Store.HasHead(database) {
			deletion := replication.Write{Key: restoredKeys[w.draw(3)], Delete: true, Level: replication.LevelQuorum}
			if _, err := p.router.Write(ctx, deletion); err != nil || p.hasCrashed() {
				time.Sleep(2 * replication.RequestTimeout) // the delete may still take effect
			}
		}
		value := fmt.Sprint(w.serial.Add(1))
		if _, err := p.databases.Catalogue.Create(ctx, database, head.Settings{}); err != nil || w.restore(p, value) != nil {
			return
		}
		w.wantValues(lostRestore, value, value, value)
		if w.draw(3) > 0 && w.pick().databases.Catalogue.Drop(ctx, database, true) == nil {
			w.count("drops")
		}
	}
	w.underFaults(cycle)
	time.Sleep(time.Minute)
	cycle()
}

// runLowCreation restores a database whose stamps are below its old tombstones, as release 1.4.0 creates it.
func runLowCreation(w *world) {
	w.setClocks(time.Hour)
	w.create()
	must(0, w.restore(w.pick(), "old"))
	w.setClocks(0)
	must(0, w.pick().databases.Catalogue.Drop(context.Background(), database, true))
	time.Sleep(5 * time.Second)
	w.hidesTombstones.Store(true)
	w.create()
	w.hidesTombstones.Store(false)
	must(0, w.restore(w.pick(), "new"))
	w.wantValues(lostRestore, "new", "new", "new")
}

// runHiddenTombstone restores a key of which one member, which is absent meanwhile, has a future tombstone.
func runHiddenTombstone(w *world) {
	all := w.all()
	w.losesPulls.Store(true)
	future := version.Timestamp{Wall: time.Now().Add(time.Hour).UnixNano()}
	all[2].memory.Apply([]replication.Record{
		{Key: restoredKeys[0], Deleted: true, Version: version.Version{Timestamp: future, Dot: all[2].Replica.NextDot()}},
	})
	w.hidesTombstones.Store(w.bug == lowCreation)
	w.create()
	w.hidesTombstones.Store(false)
	all[2].crash()
	must(0, w.restore(all[0], "new"))
	time.Sleep(5 * time.Second)
	w.losesPulls.Store(false)
	w.start(all[2].machine, roster.Roster{})
	w.await(stuck, w.checkSynced)
	w.wantValues(lostRestore, "new", "new", "new")
}

// runStaleHead lets an uncommitted head from before a correction of the clocks return after later commits.
func runStaleHead(w *world) {
	ctx := context.Background()
	w.setClocks(time.Hour)
	w.create()
	all := w.all()
	must(0, w.restore(all[0], "old"))
	time.Sleep(10 * time.Second)
	set := func(p *process, value string, keys ...string) error {
		return p.databases.Engine.Do(ctx, database, func(tx *engine.Tx) error {
			for _, key := range keys {
				tx.Put(key, text(value))
			}
			return nil
		})
	}
	w.losesPulls.Store(true)
	all[2].losesWrites.Store(true)
	if err := set(all[2], "stale", "9/a", "9/b"); !isUnknown(err) {
		w.report(stuck, "a commit that reached one node returned %v", err)
	}
	all[2].crash()
	w.losesPulls.Store(false)
	w.setClocks(0)
	for _, p := range w.all() {
		p.memory.ExpirePromises(func(key string) bool { return !replication.IsHeadKey(key) || w.bug == expiringPromises })
	}
	w.await(stuck, func() error { return set(all[0], "new", "9/a") })
	time.Sleep(5 * time.Second)
	all[2].skew.Store(0)
	w.start(all[2].machine, roster.Roster{})
	w.await(stuck, w.checkSynced)
	w.wantValues(notSerializable, "new", "old", "old")
}

// runCorrectedClock checks that a logical clock that is still ahead does not delay the purging of tombstones.
func runCorrectedClock(w *world) {
	ctx := context.Background()
	fast := w.pick()
	fast.skew.Store(int64(30 * 24 * time.Hour))
	fast.clock.Next()
	fast.skew.Store(0)
	time.Sleep(5 * time.Second)
	w.create()
	if w.bug == stampFromClock {
		must(0, fast.databases.Engine.RaiseStamp(ctx, database, fast.clock.Next().Wall))
	}
	must(0, w.restore(fast, "value"))
	must(0, w.pick().databases.Catalogue.Drop(ctx, database, true))
	w.await(wrongStamp, func() error {
		for _, p := range w.all() {
			for key, v := range p.memory.Tombstones() {
				return fmt.Errorf("%s keeps the tombstone of %s, which is %v ahead", p, key, time.Until(v.Time()))
			}
		}
		return nil
	})
}
