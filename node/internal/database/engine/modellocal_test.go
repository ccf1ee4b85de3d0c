package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// These scenarios check local reads (A16).

const (
	trustedLocalHead bug = "A16 a local read uses the entries of an uncommitted head"
	ignoredFloor     bug = "A16 a local read ignores the floor"
	keptSharedHead   bug = "A16 a local read uses an earlier head"
	ignoredExpiry    bug = "A16 a local read ignores the expiry time"
	ignoredShortened bug = "A16 a local read ignores an entry that shortens the TTL"
)

// anyKey is a Policy that allows all reads.
type anyKey struct{ engine.Policy }

func (anyKey) CheckRead(string) error { return nil }
func (anyKey) CountKey(string, bool)  {}

// readLocally reads like a Redis connection: from memory if it can, and otherwise from the disk. It reports a value
// that had expired or was flushed when the read began.
func (w *world) readLocally(p *process, key string) (r replication.Record, ok bool) {
	reader := p.router
	switch w.bug {
	case trustedLocalHead:
		p.databases.Store.Status(database).Committed.Store(p.localHead())
	case ignoredFloor:
		reader.Databases.Store = p.storeWith(func(h *head.Head) { h.Floor = 0 })
	case keptSharedHead:
		p.keptHead.CompareAndSwap(nil, p.localHead())
		reader.Databases.Store = p.storeWith(func(h *head.Head) { *h = *p.keptHead.Load() })
	case ignoredShortened:
		reader.Databases.Store = p.storeWith(func(h *head.Head) { h.Entries = nil })
	}
	began := p.Replica.Instant()
	floor := p.localFloor()
	if w.draw(2) == 0 {
		r, ok = reader.GetCached(key)
	}
	if !ok {
		r, ok = reader.Databases.Store.ReadLocal(key, anyKey{})
	}
	if w.bug == ignoredExpiry {
		r, ok = p.readIgnoringExpiry(key)
	}
	if !ok || r.Version.IsZero() {
		return r, ok
	}
	w.count("local values")
	if began.IsExpired(r.Ends) {
		w.report(wrongLocalRead, "%s has read the expired value %q", p, r.Value)
	}
	if r.Version.Wall <= min(floor, p.localFloor()) { // an uncommitted floor can be replaced meanwhile
		w.report(wrongLocalRead, "%s has read the flushed value %q", p, r.Value)
	}
	return r, true
}

// storeWith returns another store on the records of p, whose local reads use a changed copy of the local head.
func (p *process) storeWith(change func(*head.Head)) *store.Store {
	s := store.New(p.databases.Store.Config())
	if h, _ := s.SharedHead(database); h != nil {
		change(h)
	}
	return s
}

// localFloor returns the floor of this node's copy of the head, or 0.
func (p *process) localFloor() int64 {
	if h := p.localHead(); h != nil {
		return h.Floor
	}
	return 0
}

// readIgnoringExpiry is a local read without a clock.
func (p *process) readIgnoringExpiry(key string) (replication.Record, bool) {
	view, isReady := p.databases.Store.View(database)
	r, ok := p.databases.Store.LocalRecord(key)
	if !isReady || !ok {
		return replication.Record{}, false
	}
	return view.Resolve(key, r, func(int64) bool { return false })
}

// declined stands for the result of a local read that needs a transaction.
const declined = "(declined)"

// wantLocal reads checkedKey several times, so that it uses both paths.
func (w *world) wantLocal(p *process, allowed ...string) {
	for range 8 {
		got := declined
		if r, ok := w.readLocally(p, checkedKey); ok {
			got = string(r.Value)
		}
		if !slices.Contains(allowed, got) {
			w.report(wrongLocalRead, "%s has read %q, want one of %q", p, got, allowed)
		}
	}
	w.count("audits")
}

// runLocalReads reads on all nodes under faults, beside writes, expiries and flushes. Each run of a transaction writes
// a value of its own, and adds it to a log that shows afterwards which runs were committed.
func runLocalReads(w *world) {
	const logKey = "9/log"
	w.create()
	pickKey := func() string { return fmt.Sprint("9/key", w.draw(3)) }
	writer := func() {
		_ = w.do(false, func(p *process, tx *engine.Tx) error { // the log has the outcome
			log := string(tx.Get(logKey).Bytes)
			if w.draw(8) == 0 {
				tx.Flush()
			}
			v := text(fmt.Sprint(w.serial.Add(1)))
			if now, _ := p.Replica.ClusterTime(); w.draw(2) == 0 {
				v.Ends = now.Add(w.upTo(2 * time.Second)).UnixMilli()
			}
			tx.Put(pickKey(), v)
			tx.Put(logKey, text(log+" "+string(v.Bytes)))
			return nil
		})
	}
	var seen sync.Map
	reader := func() {
		for range 20 {
			if r, _ := w.readLocally(w.pick(), pickKey()); len(r.Value) > 0 {
				seen.Store(string(r.Value), true)
			}
			time.Sleep(w.upTo(50 * time.Millisecond))
		}
	}
	w.underFaults(writer, writer, writer, reader, reader, reader)
	var log string
	w.await(stuck, func() (err error) {
		log, err = w.getOn(w.pick(), logKey, false)
		return err
	})
	committed := strings.Fields(log)
	for value := range seen.Range {
		if !slices.Contains(committed, value.(string)) {
			w.report(wrongLocalRead, "a node has read the uncommitted value %q", value)
		}
	}
}

// runIsolatedReaders reads a cold file on each node while that has no majority.
func runIsolatedReaders(w *world) {
	all := w.startWithOldValue()
	w.makeCold(checkedKey, func() { time.Sleep(50 * time.Millisecond) })
	for _, p := range all {
		w.locked(func() { w.cut = [2]string{p.id} })
		time.Sleep(15 * time.Second)
		w.wantLocal(p, "old")
	}
}

// runLocalReadOfLostWrite reads on the only node that has a head.
func runLocalReadOfLostWrite(w *world) {
	all := w.startWithOldValue()
	all[0].losesWrites.Store(true)
	if w.setOn(all[0], checkedKey, "lost") == nil {
		w.report(notSerializable, "a write has succeeded without a majority")
	}
	w.wantLocal(all[0], "old")
}

// runLocalReadOfOwnWrite reads on the node that has committed a write, before its write-back.
func runLocalReadOfOwnWrite(w *world) {
	p := w.startWithOldValue()[0]
	p.rejectWrites(checkedKey)
	must(0, w.setOn(p, checkedKey, "new"))
	w.wantLocal(p, "new")
}

// runLocalReadAfterFlush reads on a node that has the head of a flush, but keeps the flushed record.
func runLocalReadAfterFlush(w *world) {
	all := w.startWithOldValue()
	w.wantLocal(all[1], "old")
	all[1].rejectWrites(checkedKey)
	must(0, w.doOn(all[0], false, func(_ *process, tx *engine.Tx) error {
		tx.Flush()
		return nil
	}))
	time.Sleep(time.Second) // for the head
	w.wantLocal(all[1], "")
}

func (w *world) expireChecked(p *process, ttl time.Duration) {
	must(0, w.doOn(p, false, func(_ *process, tx *engine.Tx) error {
		now, _ := p.Replica.ClusterTime()
		v := text("old")
		v.Ends = now.Add(ttl).UnixMilli()
		tx.Put(checkedKey, v)
		return nil
	}))
}

// runLocalReadAfterExpiry reads on an isolated node, which cannot delete the key.
func runLocalReadAfterExpiry(w *world) {
	all := w.startWithOldValue()
	w.expireChecked(all[0], 3*time.Second)
	time.Sleep(time.Second) // for the write-back
	w.locked(func() { w.cut = [2]string{all[1].id} })
	w.wantLocal(all[1], "old")
	time.Sleep(2100 * time.Millisecond)
	w.wantLocal(all[1], declined) // another node may have renewed the key
	time.Sleep(time.Second)
	w.wantLocal(all[1], "")
}

// runLocalReadAfterShortenedTTL reads on a node that has the new expiry time only in its head.
func runLocalReadAfterShortenedTTL(w *world) {
	all := w.startWithOldValue()
	all[0].writeBackPause.Store(int64(time.Second))
	w.expireChecked(all[0], 100*time.Millisecond)
	time.Sleep(300 * time.Millisecond)
	w.wantLocal(all[1], declined, "")
}
