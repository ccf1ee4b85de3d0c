package engine_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

const (
	plainStandardPrefix   bug = "A18 an HTTP write starts a plain prefix under a standard number"
	majorityAboveStandard bug = "A18 a creation above the standard numbers leaves out a node"
	unverifiedClaim       bug = "A18 a plain write is acknowledged before its prefix is claimed"
	trustedStray          bug = "A18 a node concludes from its own plain write that there is no head"
)

// checkFeature implements engine.Config.CheckFeature.
func (m *machine) checkFeature(f membership.Feature) error {
	if (f == membership.PlainPrefixes || f == membership.OwnerWriteThrough) && m.seesOldRelease.Load() {
		return &membership.FeatureError{Feature: f}
	}
	return nil
}

// putOverHTTP stores a key with itself as the value, like the HTTP API of a default node.
func (w *world) putOverHTTP(p *process, key string, l replication.Level) error {
	ctx := context.Background()
	if w.bug != plainStandardPrefix {
		if err := p.databases.Catalogue.PrepareWrite(ctx, key, l, false); err != nil {
			return err
		}
	}
	receipt, err := p.router.Write(ctx, replication.Write{Key: key, Value: []byte(key), Level: l})
	w.note("%s: put %s at level %v: %v", p, key, l, err)
	if p.hasCrashed() {
		return errCrashed
	}
	if err == nil && !receipt.Version.IsWriteBack() {
		w.count("plain writes")
	}
	return err
}

// putOverRedis is putOverHTTP for a Redis client. The value may be only in the head afterwards.
func (w *world) putOverRedis(p *process, key string) error {
	ctx := context.Background()
	number := head.NumberOf(key)
	if err := p.databases.Catalogue.Use(ctx, number, replication.LevelQuorum, true); err != nil {
		return err
	}
	err := p.databases.Engine.Do(ctx, number, func(tx *engine.Tx) error {
		tx.Put(key, text(key))
		return nil
	})
	if p.hasCrashed() {
		return errCrashed
	}
	return err
}

// awaitEverywhere reports a violation unless every node eventually returns a key that has been put.
func (w *world) awaitEverywhere(key string) {
	w.await(lostWrite, func() error {
		for _, p := range w.all() {
			r, _, err := p.router.Get(context.Background(), key, replication.LevelQuorum)
			if string(r.Value) != key {
				return fmt.Errorf("%s returns %q for %s: %v", p, r.Value, key, err)
			}
		}
		return nil
	})
}

// runPlainWritesAndCreations returns a scenario that races HTTP writes with the first Redis client under faults, for 15
// numbers from first on. Every third prefix has a plain key already. With downgrades, the nodes disagree about the
// releases in the cluster, and only the writes at a majority must survive.
func runPlainWritesAndCreations(first int, hasDowngrades bool) func(*world) {
	return func(w *world) {
		const numbers = 15
		w.restartWithDefaults(w.all()...)
		for number := first; number < first+numbers; number += 3 {
			write := replication.Write{Key: head.Prefix(number) + "old", Level: replication.LevelAll}
			must(w.pick().Write(context.Background(), write))
		}
		began := time.Now()
		newKey := func() string {
			elapsed := min(int(time.Since(began)*numbers/faultTime), numbers-1)
			return fmt.Sprint(first+elapsed, "/key", w.serial.Add(1))
		}
		var atMajority, atOne sync.Map // the acknowledged keys; the values of atOne are the ids of their writers
		check := func(key string, err error) {
			if err == nil {
				atMajority.Store(key, true)
				_ = w.expect(w.pick(), key, key) // only a wrong reply matters
			}
		}
		w.underFaults(func() {
			key := newKey()
			check(key, w.putOverHTTP(w.pick(), key, replication.LevelQuorum))
		}, func() {
			key := newKey()
			if p := w.pick(); w.putOverHTTP(p, key, replication.LevelOne) == nil && !hasDowngrades {
				atOne.Store(key, p.id)
			}
		}, func() {
			key := newKey()
			check(key, w.putOverRedis(w.pick(), key))
		}, func() {
			w.pick().seesOldRelease.Store(hasDowngrades && w.draw(3) > 0)
		})
		for key := range atMajority.Range {
			w.awaitEverywhere(key.(string))
		}
		for key, writer := range atOne.Range {
			if w.running(writer.(string)) != nil { // the only copy is lost if its node is replaced
				w.awaitEverywhere(key.(string))
			}
		}
	}
}

// runUnreplicatedWrite returns a scenario in which a member acknowledges the first key of a prefix at level one, and is
// partitioned before any plain record leaves it. The other members must not hide that key by creating its database.
func runUnreplicatedWrite(number int) func(*world) {
	return func(w *world) {
		w.restartWithDefaults(w.all()...)
		nodes := w.all()
		key := head.Prefix(number) + "key"
		w.losesPulls.Store(true)
		nodes[2].beforeWrite.Store(new(func() { nodes[2].losesWrites.Store(true) }))
		if number >= token.StandardDatabases { // one copy is enough
			w.isolate(nodes[2])
		}
		if err := w.putOverHTTP(nodes[2], key, replication.LevelOne); err != nil {
			w.report(needlessError, "the write at level one has failed: %v", err)
		}
		heal := w.isolate(nodes[2])
		for _, p := range nodes[:2] {
			p.seesOldRelease.Store(w.bug == majorityAboveStandard)
		}
		err := w.putOverRedis(nodes[0], key+"2")
		if (err == nil) != (number < token.StandardDatabases) {
			w.report(needlessError, "the first use without the writer returns %v", err)
		}
		heal()
		nodes[2].losesWrites.Store(false)
		w.losesPulls.Store(false)
		w.await(stuck, func() error { return w.putOverRedis(nodes[0], key+"2") })
		w.awaitEverywhere(key)
		w.count("audits")
	}
}

// downgradeUnnoticed lets two members behave like release 1.14.0, and returns all three. The last has not noticed that.
func (w *world) downgradeUnnoticed() []*process {
	w.restartWithDefaults(w.all()...)
	nodes := w.all()
	nodes[0].seesOldRelease.Store(true)
	nodes[1].seesOldRelease.Store(true)
	w.losesPulls.Store(true)
	return nodes
}

// putOvertaken writes the first key of a prefix at a majority, while the other members create its database. The write
// may fail, but must be readable if it succeeds.
func (w *world) putOvertaken(p *process, afterwards func()) {
	err := w.putOverHTTP(p, "16/key", replication.LevelQuorum)
	if err != nil && !isUnknown(err) {
		w.report(needlessError, "a write that a member may have stored fails with: %v", err)
	}
	afterwards()
	w.locked(func() { w.cut = [2]string{} })
	w.losesPulls.Store(false)
	if err == nil {
		w.awaitEverywhere("16/key")
	}
	w.awaitEverywhere("16/other")
}

// runDowngradeBesideSlowDisk lets a member accept a plain write, and store it only after it has confirmed a creation.
func runDowngradeBesideSlowDisk(w *world) {
	nodes := w.downgradeUnnoticed()
	w.locked(func() { w.cut = [2]string{nodes[0].id, nodes[2].id} })
	nodes[1].beforeApply.Store(new(func(r replication.Record) error {
		if r.Key == "16/key" {
			nodes[1].beforeApply.Store(nil)
			if w.putOverRedis(nodes[0], "16/other") == nil {
				w.count("overtaken writes")
			}
		}
		return nil
	}))
	w.putOvertaken(nodes[2], func() {})
}

// runDowngradeBesideUnsyncedMember lets a member that has the head store a plain write, because it is not synced.
func runDowngradeBesideUnsyncedMember(w *world) {
	nodes := w.downgradeUnnoticed()
	nodes[2].beforeWrite.Store(new(func() {
		heal := w.isolate(nodes[2])
		if w.putOverRedis(nodes[0], "16/other") == nil {
			w.count("overtaken writes")
		}
		time.Sleep(time.Second) // until the head stays unchanged
		heal()
		for _, p := range nodes[:2] {
			nodes[2].members.hear(p)
		}
		nodes[1].members.SetSynced(false)
	}))
	w.putOvertaken(nodes[2], func() { nodes[1].members.SetSynced(true) })
}

// runReadAfterMissedDowngrade returns a scenario that reads on a member that has missed a creation, and has a plain
// record of its own under the prefix.
func runReadAfterMissedDowngrade(restarts bool) func(*world) {
	return func(w *world) {
		nodes := w.downgradeUnnoticed()
		absent := nodes[2]
		heal := w.isolate(absent)
		must(0, w.putOverHTTP(absent, "16/key", replication.LevelOne))
		must(0, w.putOverRedis(nodes[0], "16/key"))
		time.Sleep(replication.RequestTimeout)
		if restarts {
			absent.crash()
			absent = w.start(absent.machine, roster.Roster{})
			heal()
			w.await(stuck, w.checkSynced) // but it is behind, because its pulls fail
			w.isolate(absent)
		}
		if w.bug == trustedStray {
			absent.claimAlone(16)
		}
		nodes[0].writeBackPause.Store(int64(time.Second))
		must(0, w.putOverRedis(nodes[0], "16/other"))
		heal()
		for _, p := range nodes[:2] {
			absent.members.hear(p)
		}
		w.await(stuck, func() error { return w.expect(absent, "16/other", "16/other") })
		w.count("audits")
	}
}

// claimAlone makes p claim a prefix without a majority, so that it trusts its own plain records there.
func (p *process) claimAlone(number int) {
	p.readsAlone.Store(true)
	defer p.readsAlone.Store(false)
	must(p.databases.Catalogue.Exists(p.life, number, replication.LevelQuorum))
}
