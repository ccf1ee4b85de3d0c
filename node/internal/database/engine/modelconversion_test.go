package engine_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

const (
	unreplicatedConversion bug = "A17 a conversion starts before every node has every write"
	localConversion        bug = "A17 a conversion lists the records of one node"
	uncountedConvertedKey  bug = "A17 a conversion does not wait for plain writes"
	deletedWhileConverting bug = "A17 a delete by prefix ignores a conversion"
)

// AwaitEverywhere implements engine.Coordinator.
func (c coordinator) AwaitEverywhere(ctx context.Context) error {
	if c.w.bug == unreplicatedConversion {
		return nil
	}
	defer c.pause()
	return c.Node.AwaitEverywhere(ctx)
}

// ListStored implements engine.Coordinator.
func (c coordinator) ListStored(
	ctx context.Context, span replication.Span, l replication.Level,
) (replication.Listing, error) {
	page, err := c.Node.ListStored(ctx, span, l)
	if c.w.bug == localConversion && c.databaseState() == head.Converting {
		page.Keys = slices.DeleteFunc(page.Keys, func(e replication.Entry) bool {
			_, err := c.memory.Lookup(e.Key)
			return err != nil
		})
	}
	return page, err
}

func (p *process) databaseState() head.State {
	return p.localHead().State
}

// ordinaryKeys has the acknowledged writes of a scenario. Each key is written once, and never deleted.
type ordinaryKeys struct {
	w            *world
	mu           sync.Mutex // guards acknowledged
	acknowledged []string
}

// valueOf returns the value of a key. It is so large that a conversion takes several batches.
func valueOf(key string) []byte { return []byte(key + strings.Repeat(".", 200<<10)) }

func (k *ordinaryKeys) write(p *process, l replication.Level) {
	key := fmt.Sprint("9/key", k.w.draw(10), "-", k.w.serial.Add(1))
	write := p.router.Write
	if k.w.bug == uncountedConvertedKey && !p.databases.Store.HasHead(database) {
		write = p.router.Backend.Write
	}
	_, err := write(context.Background(), replication.Write{Key: key, Value: valueOf(key), Level: l})
	k.w.note("%s: write %s: %v", p, key, err)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil && !p.hasCrashed() {
		k.acknowledged = append(k.acknowledged, key)
	}
}

func (k *ordinaryKeys) all() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.acknowledged)
}

// read reports a violation if a node returns anything but the value of an acknowledged key, or an error.
func (k *ordinaryKeys) read(p *process, key string, l replication.Level) error {
	r, _, err := p.router.Get(context.Background(), key, l)
	if errors.Is(err, replication.ErrNotFound) || err == nil && !slices.Equal(r.Value, valueOf(key)) {
		k.w.report(lostWrite, "%s was acknowledged, but %s returns %.20q, %v", key, p, r.Value, err)
		return nil
	}
	return err
}

// list is like read for a listing.
func (k *ordinaryKeys) list(p *process) (count int64, _ error) {
	want := k.all()
	span := replication.Span{Prefix: "9/", Limit: replication.MaxSpan}
	page, _, err := p.router.List(context.Background(), span, replication.LevelQuorum)
	for _, key := range want {
		if err == nil && !slices.ContainsFunc(page.Keys, func(e replication.Entry) bool { return e.Key == key }) {
			k.w.report(lostWrite, "%s was acknowledged, but %s does not list it", key, p)
		}
	}
	return int64(len(page.Keys)), err
}

// audit waits until the database is ready, and checks its keys and their count.
func (k *ordinaryKeys) audit() {
	w := k.w
	w.await(stuck, func() error { return w.do(true, func(*process, *engine.Tx) error { return nil }) })
	for _, key := range k.all() {
		w.await(stuck, func() error { return k.read(w.pick(), key, replication.LevelQuorum) })
	}
	w.await(stuck, func() error {
		listed, err := k.list(w.pick())
		if err != nil {
			return err
		}
		info, err := w.pick().databases.Catalogue.Info(context.Background(), database)
		if err == nil && info.Keys != listed {
			w.report(leftover, "the head counts %d keys, but %d are listed", info.Keys, listed)
		}
		return err
	})
	w.count("conversions")
}

func (w *world) withOrdinaryKeys(count int) *ordinaryKeys {
	k := &ordinaryKeys{w: w}
	for range count {
		k.write(w.pick(), replication.LevelAll)
	}
	return k
}

func (w *world) convertOn(p *process) error {
	_, err := p.databases.Catalogue.Convert(p.life, database, head.Settings{}, false)
	w.note("%s: convert: %v", p, err)
	return err
}

// beginConversion returns as soon as p has the head of a conversion. The others finish it if p crashes.
func (w *world) beginConversion(p *process) {
	w.background.Go(func() { // like an operator, it retries while a node lacks writes
		for w.convertOn(p) != nil && !p.hasCrashed() && p.databaseState() != head.Converting {
			time.Sleep(time.Second) // fake time, in which the node catches up
		}
	})
	for began := time.Now(); p.databaseState() != head.Converting; time.Sleep(time.Millisecond) {
		if time.Since(began) > patience {
			w.report(stuck, "the conversion has not started")
			return
		}
	}
}

// runConversion converts a database under faults, while clients write, read and list its keys.
func runConversion(w *world) {
	k := w.withOrdinaryKeys(20)
	isFirstHalf := func() bool { return time.Since(w.began) < faultTime/2 }
	writer := func() {
		if p := w.pick(); p.databaseState() != head.Ready {
			k.write(p, replication.LevelQuorum)
		}
	}
	reader := func() {
		keys := k.all()
		_ = k.read(w.pick(), keys[w.draw(len(keys))], replication.LevelQuorum) // faults cause errors
		_, _ = k.list(w.pick())
	}
	w.underFaults(writer, writer, reader, func() {
		if !isFirstHalf() || w.draw(10) == 0 {
			_ = w.convertOn(w.pick())
		}
	})
	w.await(stuck, func() error { return w.convertOn(w.pick()) })
	k.audit()
}

// runConversionWithoutTheWriter loses the only node that had acknowledged a write, just after a conversion has
// started. The node that continues has an empty disk.
func runConversionWithoutTheWriter(w *world) {
	k := w.withOrdinaryKeys(20)
	nodes := w.all()
	w.losesPulls.Store(true)
	nodes[0].losesWrites.Store(true)
	k.write(nodes[0], replication.LevelOne)
	time.Sleep(replication.RequestTimeout)
	nodes[0].losesWrites.Store(false)
	time.AfterFunc(2*time.Second, func() { w.losesPulls.Store(false) })
	w.beginConversion(nodes[1])
	nodes[0].crash()
	k.audit()
	w.start(nodes[0].machine, roster.Roster{})
	w.await(stuck, w.checkSynced)
	k.audit()
}

// runConversionOnALearner lets a node that has no records continue a conversion.
func runConversionOnALearner(w *world) {
	k := w.withOrdinaryKeys(20)
	first := w.pick()
	w.syncTime.Store(int64(300 * time.Millisecond))
	w.beginConversion(first)
	w.losesPulls.Store(true)
	learner := w.start(w.newMachine(), first.ledger.Roster())
	first.crash()
	w.await(stuck, learner.continueConversion)
	w.syncTime.Store(0)
	w.losesPulls.Store(false)
	w.start(first.machine, roster.Roster{})
	learner.crash()
	k.audit()
}

// runRequestsDuringConversion checks the requests that do not go through the head.
func runRequestsDuringConversion(w *world) {
	k := w.withOrdinaryKeys(20)
	nodes := w.all()
	laggard := nodes[2]
	isHeld := func(r replication.Record) error {
		if r.Version.IsWriteBack() {
			return replication.ErrDiskFull
		}
		return nil
	}
	laggard.beforeApply.Store(&isHeld)
	w.syncTime.Store(int64(300 * time.Millisecond))
	w.beginConversion(nodes[0])

	deletion := replication.PrefixDeletion{Prefix: "9/key"}
	deleteAll := nodes[1].router.DeletePrefix
	if w.bug == deletedWhileConverting {
		deleteAll = nodes[1].Node.DeletePrefix
	}
	if _, _, err := deleteAll(context.Background(), deletion); err == nil {
		w.await(stuck, func() error { return w.do(true, func(*process, *engine.Tx) error { return nil }) })
		if info := must(nodes[0].databases.Catalogue.Info(context.Background(), database)); info.Keys > 0 {
			w.report(lostWrite, "a delete by prefix was acknowledged, but %d keys remain", info.Keys)
		}
		laggard.beforeApply.Store(nil)
		return
	}
	for nodes[0].databaseState() == head.Converting {
		if _, err := k.list(nodes[1]); err == nil {
			w.count("listings of a conversion")
		}
	}
	w.syncTime.Store(0)
	time.Sleep(5 * time.Second)
	for _, key := range k.all() {
		_ = k.read(laggard, key, replication.LevelOne) // it may fail, but must not miss the key
		if r, ok := laggard.databases.Store.ReadLocal(key, anyKey{}); ok && len(r.Value) == 0 {
			w.report(lostWrite, "a local read misses %s", key)
		}
	}
	laggard.beforeApply.Store(nil)
	k.audit()
}

// ContinueConversion does the work of the maintainer that takes a conversion over.
func (p *process) continueConversion() error {
	h, err := p.databases.Store.ReadHead(p.life, database)
	if err != nil {
		return err
	}
	return p.databases.Catalogue.ContinueConversion(p.life, database, h)
}
