package engine_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

const (
	trustedAbsence      bug = "A18 a node that may have been absent trusts that it has every head"
	ignoredAnnouncement bug = "A18 a creation leaves out a node that accepts any key"
	ignoredTombstone    bug = "A18 a creation leaves out a node although the prefix has a plain tombstone"
	storedStray         bug = "A19 a member stores a stray"
	confirmedStray      bug = "A19 a transaction reads a stray"
	droppedStray        bug = "A19 a stray is not kept as a conflicting value"
	overtakenStray      bug = "A19 a member acknowledges a stray without keeping it as a conflicting value"
)

// mayMiss implements engine.Config.MayMiss.
func (w *world) mayMiss(id string) bool {
	_, hasAnnounced := w.announcements.Load(id)
	return hasAnnounced || w.bug == ignoredAnnouncement
}

// restartWithDefaults restarts nodes without --keys any.
func (w *world) restartWithDefaults(nodes ...*process) {
	for _, p := range nodes {
		p.crash()
		p.mayBeAbsent = w.bug != trustedAbsence
		w.announcements.Store(p.id, true)
		w.start(p.machine, roster.Roster{})
	}
	w.await(stuck, w.checkSynced)
	time.Sleep(2 * time.Second) // for gossip
}

// faultyGuard plants bugs in the guard against strays.
type faultyGuard struct {
	replication.StrayGuard
	bug bug
}

// isAbsent is true for the bugs that do harm only on members without a guard, such as those of release 1.13.0.
func (g faultyGuard) isAbsent() bool { return g.bug == lowCreation || g.bug == expiryOutsideHead }

func (g faultyGuard) Reject(key string, m replication.Meta) bool {
	return g.bug != storedStray && !g.isAbsent() && g.StrayGuard.Reject(key, m)
}

func (g faultyGuard) IsOvertaken(key string, m replication.Meta) bool {
	return g.bug != overtakenStray && !g.isAbsent() && g.StrayGuard.IsOvertaken(key, m)
}

func (g faultyGuard) Ignore(key string, m replication.Meta) bool {
	return g.bug != confirmedStray && !g.isAbsent() && g.StrayGuard.Ignore(key, m)
}

// putAsClient writes a key like a Redis session, which first makes sure that the database exists.
func (w *world) putAsClient(p *process, key, value string) error {
	if err := p.databases.Catalogue.Use(context.Background(), database, replication.LevelQuorum, true); err != nil {
		return err
	}
	return w.doOn(p, false, func(_ *process, tx *engine.Tx) error {
		tx.Put(key, text(value))
		return nil
	})
}

// expect reports a violation if a read on p returns anything but value, which is "" for a missing key, or an error.
func (w *world) expect(p *process, key, value string) error {
	r, _, err := p.router.Get(context.Background(), key, replication.LevelQuorum)
	if err != nil && !errors.Is(err, replication.ErrNotFound) {
		return err
	}
	if string(r.Value) != value && !p.hasCrashed() {
		w.report(lostWrite, "%s returns %q for %s, want %q", p, r.Value, key, value)
	}
	return nil
}

// runFirstUse lets clients create a database under faults, again and again.
func runFirstUse(w *world) {
	w.restartWithDefaults(w.all()...)
	client := func() {
		key := fmt.Sprint("9/key", w.serial.Add(1))
		if w.putAsClient(w.pick(), key, key) == nil {
			w.count("first uses")
			w.await(stuck, func() error { return w.expect(w.pick(), key, key) })
		}
		w.await(stuck, func() error {
			if err := w.pick().databases.Catalogue.Use(context.Background(), database, replication.LevelQuorum, true); err != nil {
				return err
			}
			return w.do(false, func(_ *process, tx *engine.Tx) error {
				tx.Put(key, engine.Value{})
				return nil
			})
		})
		time.Sleep(w.upTo(6 * time.Second))
	}
	w.underFaults(client, client, func() {
		if w.pick().databases.Catalogue.Drop(context.Background(), database, false) == nil {
			w.count("drops")
		}
	})
}

// runFirstUseWithoutAMember reads on a member that has missed the creation, while the value is only in the head.
func runFirstUseWithoutAMember(w *world) {
	w.restartWithDefaults(w.all()...)
	nodes := w.all()
	must(0, w.expect(nodes[2], "9/key", ""))
	heal := w.isolate(nodes[2])
	w.losesPulls.Store(true)
	nodes[0].writeBackPause.Store(int64(time.Second))
	began := time.Now()
	if err := w.putAsClient(nodes[0], "9/key", "value"); err != nil || time.Since(began) > time.Second {
		w.report(needlessError, "the first use took %v: %v", time.Since(began), err)
	}
	heal()
	for _, p := range nodes[:2] {
		nodes[2].members.hear(p)
	}
	w.await(stuck, func() error { return w.expect(nodes[2], "9/key", "value") })
	w.count("audits")
}

// runFirstUseBesideAWriter returns a scenario in which an isolated member writes a plain key, because it accepts any
// key, or because that key has just been deleted. The creation must wait for it, and convert the key.
func runFirstUseBesideAWriter(acceptsAnyKey bool) func(*world) {
	return func(w *world) {
		ctx := context.Background()
		write := replication.Write{Key: "9/key", Value: []byte("value"), Level: replication.LevelOne}
		if acceptsAnyKey {
			w.restartWithDefaults(w.all()[:2]...)
		} else {
			w.restartWithDefaults(w.all()...)
			must(w.pick().Write(ctx, replication.Write{Key: write.Key, Delete: true, Level: replication.LevelAll}))
		}
		nodes := w.all()
		heal := w.isolate(nodes[2])
		must(nodes[2].router.Write(ctx, write))
		w.hidesTombstones.Store(w.bug == ignoredTombstone)
		err := w.putAsClient(nodes[0], "9/other", "value")
		w.note("the first use without the writer: %v", err)
		w.hidesTombstones.Store(false)
		heal()
		w.await(stuck, func() error { return w.putAsClient(nodes[0], "9/other", "value") })
		w.await(stuck, func() error { return w.expect(nodes[0], write.Key, "value") })
		w.count("audits")
	}
}

// runBrokenAnnouncement returns a scenario in which a member misses a creation, and returns with --keys any or as
// release 1.13.0, which has no guard. Its plain writes must not change the database, and must become conflicts.
func runBrokenAnnouncement(isOldRelease bool) func(*world) {
	return func(w *world) {
		ctx := context.Background()
		w.restartWithDefaults(w.all()...)
		nodes := w.all()
		heal := w.isolate(nodes[2])
		nodes[2].crash()
		nodes[2].mayBeAbsent = false
		nodes[2].hasNoGuard = isOldRelease
		absent := w.start(nodes[2].machine, roster.Roster{})
		if w.bug == droppedStray {
			absent.memory.RefuseConflicts(func(_, _ version.Version) bool { return false })
		}
		var acknowledged []string
		writePlain := func(key string, l replication.Level) {
			write := replication.Write{Key: key, Value: []byte("stray"), Delete: key == "9/deleted", Level: l}
			if _, err := absent.Write(ctx, write); err == nil {
				acknowledged = append(acknowledged, key)
			}
		}
		writePlain("9/early", replication.LevelOne)
		values := map[string]string{"9/early": "", "9/new": ""}
		for _, key := range []string{"9/changed", "9/deleted", "9/quorum"} {
			w.await(stuck, func() error { return w.putAsClient(nodes[0], key, "value") })
			values[key] = "value"
		}
		time.Sleep(replication.RequestTimeout)
		for _, key := range []string{"9/changed", "9/deleted", "9/new"} {
			writePlain(key, replication.LevelOne)
		}
		if len(acknowledged) != 4 {
			w.report(needlessError, "the isolated node has acknowledged only %v", acknowledged)
		}
		w.losesPulls.Store(true)
		heal()
		time.Sleep(2 * time.Second)
		writePlain("9/quorum", replication.LevelQuorum)
		nodes[1].linkDelay.Store(int64(30 * time.Millisecond)) // so that the reads involve the absent node
		time.AfterFunc(2*time.Second, func() { w.losesPulls.Store(false) })
		for began := time.Now(); time.Since(began) < 10*time.Second; time.Sleep(100 * time.Millisecond) {
			for key, value := range values {
				_ = w.expect(nodes[0], key, value) // only a wrong reply matters
			}
		}
		for key, value := range values {
			w.await(stuck, func() error { return w.expect(absent, key, value) })
		}
		w.awaitRecords(3)
		if info := must(nodes[0].databases.Catalogue.Info(ctx, database)); info.Keys != 3 {
			w.report(leftover, "the head counts %d keys, want 3", info.Keys)
		}
		w.awaitConflicts(acknowledged)
		w.count("audits")
	}
}

func (w *world) awaitConflicts(keys []string) {
	for _, key := range keys {
		w.await(lostWrite, func() error {
			p := w.pick()
			versions, _, err := p.ConflictVersions(context.Background(), key, replication.LevelQuorum)
			for _, v := range versions {
				if !v.IsWriteBack() {
					return nil
				}
			}
			return fmt.Errorf("the plain write of %s is not a conflicting value: %v", key, err)
		})
	}
}
