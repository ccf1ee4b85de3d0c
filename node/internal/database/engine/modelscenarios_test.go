package engine_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// runExpiry checks that a lease lasts for its TTL, never returns once it has expired, and is then removed.
func runExpiry(w *world) {
	w.create()
	w.underFaults(w.useLease, w.useLease, w.useLease, w.useLease)
	w.awaitRecords(0)
	w.await(wrongExpiry, func() error {
		info, err := w.pick().databases.Catalogue.Info(context.Background(), database)
		if err == nil && info.Keys != 0 {
			return fmt.Errorf("the database counts %d keys after all have expired", info.Keys)
		}
		return err
	})
}

func (w *world) useLease() {
	const ttl, tolerance = 2 * time.Second, 500 * time.Millisecond // the tolerance covers the skew of the clocks
	key := fmt.Sprint("9/lease", w.serial.Add(1))
	var validUntil time.Time
	hasExpired := false
	for i := range 8 {
		renews := i == 0 || w.draw(4) == 0
		sent := time.Now()
		exists := false
		err := w.do(!renews, func(p *process, tx *engine.Tx) error {
			exists = i == 0 || tx.Get(key).Exists
			if now, _ := p.Replica.ClusterTime(); exists && renews {
				tx.Put(key, engine.Value{Exists: true, Ends: now.Add(ttl).UnixMilli()})
			}
			return nil
		})
		switch {
		case err != nil && i == 0:
			return
		case err != nil:
		case exists && hasExpired:
			w.report(wrongExpiry, "%s exists again after it had expired", key)
		case !exists && time.Until(validUntil) > tolerance:
			w.report(wrongExpiry, "%s has expired %v early", key, time.Until(validUntil))
		case !exists:
			w.count("expired reads")
			hasExpired = true
		case renews:
			validUntil = sent.Add(ttl)
		}
		time.Sleep(w.upTo(ttl / 2))
		w.bug.expireRecords(w)
	}
}

const queueKey = "9/queue"

func push(tx *engine.Tx, key string, job []byte, _ int64) error {
	tx.Put(key, text(string(tx.Get(key).Bytes)+string(job)+" "))
	return nil
}

// runQueue checks that waiters without a timeout receive every job, even if replies are lost.
func runQueue(w *world) {
	w.create()
	var pushed, delivered sync.Map
	ctx, cancel := context.WithCancel(context.Background())
	var workers sync.WaitGroup
	for range 3 {
		workers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(w.upTo(300 * time.Millisecond)) {
				delivered.Store(w.pop(ctx), true)
			}
		})
	}
	producer := func() {
		job := fmt.Sprint(w.serial.Add(1))
		pushed.Store(job, w.do(false, func(_ *process, tx *engine.Tx) error { return push(tx, queueKey, []byte(job), 0) }))
	}
	w.underFaults(producer, producer)
	w.await(lostJob, func() error {
		for job, outcome := range pushed.Range {
			err, _ := outcome.(error)
			if _, isDelivered := delivered.Load(job); !isUnknown(err) && isDelivered != (err == nil) {
				return fmt.Errorf("job %s: the push returned %v, and delivered is %t", job, err, isDelivered)
			}
		}
		return nil
	})
	w.awaitRecords(0)
	cancel()
	workers.Wait()
}

// pop waits for a job. It returns "" if the request fails or its reply is lost.
func (w *world) pop(ctx context.Context) (job string) {
	p := w.pick()
	var held head.HoldID
	t := &engine.Transaction{Run: func(tx *engine.Tx) error {
		var rest string
		job, rest, _ = strings.Cut(string(tx.Get(queueKey).Bytes), " ")
		if job == "" {
			return engine.ErrWouldBlock
		}
		tx.Put(queueKey, engine.Value{Exists: rest != "", Bytes: []byte(rest)})
		held = tx.Hold(queueKey, []byte(job), 0)
		w.bug.afterRun(tx)
		return nil
	}}
	p.databases.Engine.Await(ctx, database, t, []string{queueKey})
	if t.Err != nil || p.hasCrashed() || w.strikes(10) {
		return ""
	}
	w.count("delivered jobs")
	p.databases.Engine.Release(database, held)
	return job
}

// runLifecycle creates and drops the database while clients write to it through the router. A drop is never
// forced, so every acknowledged write must stay readable until its client deletes it.
func runLifecycle(w *world) {
	ctx := context.Background()
	var created atomic.Bool
	administrator := func() {
		d := w.pick().databases
		if created.Load() {
			err := d.Catalogue.Drop(ctx, database, false)
			w.note("drop: %v", err)
			if err == nil {
				w.count("drops")
			}
			created.Store(false)
		} else if isNew, err := d.Catalogue.Create(ctx, database, head.Settings{}); err == nil {
			created.Store(true)
			if isNew {
				w.count("creations")
			}
		}
	}
	client := func() {
		key := fmt.Sprint("9/key", w.serial.Add(1))
		p := w.pick()
		write := p.router.Write
		if w.bug == uncountedWrite && !p.databases.Store.HasHead(database) {
			write = p.router.Backend.Write
		}
		_, err := write(ctx, replication.Write{Key: key, Value: []byte(key), Level: replication.LevelQuorum})
		w.note("%s: write %s: %v", p, key, err)
		if err == nil && !p.hasCrashed() {
			w.await(stuck, func() error {
				p := w.pick()
				r, _, err := p.router.Get(ctx, key, replication.LevelQuorum)
				if errors.Is(err, replication.ErrNotFound) || err == nil && !slices.Equal(r.Value, []byte(key)) {
					w.report(lostWrite, "%s was acknowledged, but %s returns %q, %v", key, p, r.Value, err)
					return nil
				}
				return err
			})
		}
		w.await(stuck, func() error {
			_, err := w.pick().router.Write(ctx, replication.Write{Key: key, Delete: true, Level: replication.LevelQuorum})
			return err
		})
		time.Sleep(w.upTo(3 * time.Second))
	}
	w.underFaults(administrator, administrator, client, client)
	w.await(stuck, func() error {
		err := w.pick().databases.Catalogue.Drop(ctx, database, true)
		if slices.ContainsFunc(w.all(), func(p *process) bool { return p.databases.Store.HasHead(database) }) {
			return fmt.Errorf("a node still has the head; the last drop returned %v", err)
		}
		return nil
	})
}

// runLateWriteBack suspends a write-back until its key has been deleted and the tombstone has been collected.
// Random pauses rarely achieve that.
func runLateWriteBack(w *world) {
	w.create()
	ctx := context.Background()
	all := w.all()
	all[0].writeBackPause.Store(int64(4 * tombstoneAge))
	for i, v := range []engine.Value{text("old"), {}} {
		must(0, all[i].databases.Engine.Do(ctx, database, func(tx *engine.Tx) error {
			tx.Put("9/key", v)
			return nil
		}))
		time.Sleep(time.Second)
	}
	time.Sleep(5 * tombstoneAge)
	if r, _, err := all[2].router.Get(ctx, "9/key", replication.LevelQuorum); !errors.Is(err, replication.ErrNotFound) {
		w.report(notSerializable, "a read of a deleted key returns %q, %v", r.Value, err)
	}
}

// runFastClocks checks that stamps follow the wall clocks of the majority. Otherwise one fast clock would stop
// the collection of tombstones.
func runFastClocks(w *world) {
	w.create()
	all := w.all()
	for _, fast := range [][]*process{all[:1], all} {
		for _, p := range fast {
			p.skew.Store(int64(time.Hour))
		}
		t := &engine.Transaction{Run: func(tx *engine.Tx) error { return push(tx, queueKey, nil, 0) }}
		for range 120 {
			time.Sleep(time.Second)
			all[0].databases.Engine.Execute(context.Background(), database, []*engine.Transaction{t})
			w.count("transactions")
		}
		if ahead := time.Unix(0, t.Stamp).Sub(all[1].now()); t.Err != nil || ahead.Abs() > 2*time.Second {
			w.report(wrongStamp, "with %d fast clocks, the stamp is %v ahead of the majority: %v", len(fast), ahead, t.Err)
		}
	}
}

// runHiddenLearner checks that a creation waits for the write of a learner that the creating node cannot reach.
func runHiddenLearner(w *world) {
	creator := w.pick()
	m := w.newMachine()
	w.locked(func() { w.cut = [2]string{creator.id, m.id} })
	end := w.start(m, creator.ledger.Roster()).databases.Catalogue.BeginRangeWrite()
	time.Sleep(2 * time.Second)
	if _, err := creator.databases.Catalogue.Create(context.Background(), database, head.Settings{}); err == nil {
		w.report(lostWrite, "the database was created during a plain write of a learner")
	}
	end(nil)
	w.create()
	w.count("creations")
}

// runUnknownLearner checks that a learner makes no plain write before a creation would wait for it.
func runUnknownLearner(w *world) {
	learner := w.start(w.newMachine(), w.pick().ledger.Roster())
	for _, member := range w.all() {
		learner.members.hear(member)
	}
	synctest.Wait()
	_, err := learner.router.Write(context.Background(), replication.Write{Key: head.Prefix(database) + "key"})
	if !errors.Is(err, replication.ErrNotReady) {
		w.report(lostWrite, "the write of a learner that has not pulled returned %v", err)
	}
	w.count("writes")
}
