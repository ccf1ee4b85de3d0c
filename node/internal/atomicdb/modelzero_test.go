package atomicdb_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/replication"
)

// writeZero writes a name in database 0 as a Redis session does, and returns the key that it has used. It calls
// pause after it has chosen the key.
func (w *world) writeZero(p *process, name string, pause func()) (key string, err error) {
	ctx := context.Background()
	isAtomic, err := p.databases.Catalogue.Resolve(ctx, 0, replication.LevelQuorum, true)
	switch {
	case err != nil:
		return "", err
	case isAtomic:
		key = "0/" + name
		pause()
		return key, p.databases.Engine.Do(ctx, 0, func(tx *atomicdb.Tx) error {
			tx.Put(key, text(name))
			return nil
		})
	case w.bug != uncountedSharedWrite:
		end, beginErr := p.databases.Catalogue.BeginSharedWrite(ctx)
		if beginErr != nil {
			return "", beginErr
		}
		defer func() { end(isUnknown(err)) }()
	}
	pause()
	_, err = p.router.Write(ctx, replication.Write{Key: name, Value: []byte(name), Level: replication.LevelQuorum})
	return name, err
}

// checkVisible reports a violation unless Redis clients see the key of an acknowledged write in database 0. No
// client deletes that key meanwhile, so database 0 cannot switch.
func (w *world) checkVisible(name, key string) {
	w.await(stuck, func() error {
		p := w.pick()
		isAtomic, err := p.databases.Catalogue.Resolve(context.Background(), 0, replication.LevelQuorum, false)
		if err != nil {
			return err
		}
		if isAtomic { // confirms the head, which the local copy does not
			err = p.databases.Engine.Do(context.Background(), 0, func(*atomicdb.Tx) error { return nil })
			if err == nil && key == name {
				w.report(lostWrite, "%s was acknowledged in the shared database 0, which is atomic now", name)
			}
		}
		if err != nil {
			return err
		}
		if !isAtomic && key != name {
			w.report(lostWrite, "%s was acknowledged in the atomic database 0, which %s finds shared", name, p)
		}
		_, _, err = p.router.Get(context.Background(), key, replication.LevelQuorum)
		if errors.Is(err, replication.ErrNotFound) {
			w.report(lostWrite, "%s was acknowledged, but %s does not find it", key, p)
			return nil
		}
		return err
	})
}

// runSwitchOfZero creates and drops database 0 while Redis clients write to it. Neither is forced, so every
// acknowledged write must stay visible to them until its client deletes it.
func runSwitchOfZero(w *world) {
	ctx := context.Background()
	administrator := func() {
		if isNew, err := w.pick().databases.Catalogue.Create(ctx, 0, atomicdb.Settings{}); err != nil {
			return
		} else if isNew {
			w.count("creations")
		}
		time.Sleep(w.upTo(2 * time.Second))
		if w.pick().databases.Catalogue.Drop(ctx, 0, false) == nil {
			w.count("drops")
		}
		time.Sleep(w.upTo(3 * time.Second))
	}
	client := func() {
		name := fmt.Sprint("key", w.serial.Add(1))
		p := w.pick()
		key, err := w.writeZero(p, name, p.pause)
		w.note("%s: write %q: %v", p, key, err)
		if err == nil && !p.hasCrashed() {
			w.checkVisible(name, key)
		}
		if key != "" {
			w.await(stuck, func() error {
				deletion := replication.Write{Key: key, Delete: true, Level: replication.LevelQuorum}
				_, err := w.pick().router.Write(ctx, deletion)
				return err
			})
		}
		time.Sleep(w.upTo(4 * time.Second))
	}
	w.underFaults(administrator, administrator, client, client)
}

// runDormantDatabase checks that the maintenance of a database that has been empty resumes without delay.
func runDormantDatabase(w *world) {
	w.create()
	for range 4 {
		time.Sleep(10*time.Second + w.upTo(5*time.Second))
		must(0, w.do(false, func(p *process, tx *atomicdb.Tx) error {
			now, _ := p.Replica.ClusterTime()
			tx.Put("9/lease", atomicdb.Value{Exists: true, Ends: now.Add(100 * time.Millisecond).UnixMilli()})
			return nil
		}))
		time.Sleep(2 * time.Second)
		if info := must(w.pick().databases.Catalogue.Info(context.Background(), database)); info.Keys != 0 {
			w.report(wrongExpiry, "an expired key of a dormant database has not been deleted")
		}
	}
}

// runPausedSharedWrite pauses a node after it has chosen the shared database 0 for a write. A creation must not
// finish meanwhile, even if it is forced, and must notice the key unless it is.
func runPausedSharedWrite(w *world) {
	ctx := context.Background()
	all := w.all()
	for _, isForced := range []bool{false, true} {
		var resumedAt time.Time
		var writer sync.WaitGroup
		writer.Go(func() {
			must(w.writeZero(all[1], "key", func() {
				time.Sleep(5 * time.Second)
				resumedAt = time.Now()
			}))
		})
		time.Sleep(time.Second)
		var err error
		if isForced {
			_, err = all[0].databases.Catalogue.Convert(ctx, 0, atomicdb.Settings{}, true)
		} else {
			_, err = all[0].databases.Catalogue.Create(ctx, 0, atomicdb.Settings{})
		}
		finishedAt := time.Now()
		writer.Wait()
		if finishedAt.Before(resumedAt) || isForced != (err == nil) || !isForced && !errors.Is(err, errkind.ErrSharedKeys) {
			w.report(lostWrite, "with force %t, the creation returned %v during a paused write", isForced, err)
			return
		}
		time.Sleep(5 * time.Second)
	}
	if key := must(w.writeZero(all[1], "key", func() {})); key != "0/key" {
		w.report(lostWrite, "after the switch, the paused node writes %s", key)
	}
	w.count("creations")
}
