package engine_test

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/router"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/replication"
)

// These scenarios check that a scan returns every key that exists throughout, and none that was deleted before it
// began, although one node lists each page (A15).

const (
	ignoredEntries  bug = "A15 a page ignores the entries of the head"
	unconfirmedScan bug = "A15 a page uses a head without confirming it"
)

// rangeValues implements engine.Config.RangeValues. The pause lets the records become newer than the head.
func (v volume) rangeValues(span replication.Span) (replication.RangeResult, error) {
	v.p.w.count("covered pages")
	v.p.pause()
	return v.Range(span)
}

func (p *process) handleListing(message []byte) ([]byte, error) {
	if p.isOldRelease.Load() {
		p.w.count("declined pages")
		return nil, nil
	}
	response, err := p.databases.Engine.HandleForwarded(message)
	if len(response) > 0 {
		p.w.count("pages from the owner")
	}
	return response, err
}

// majorityLister turns Router.ListWithLocal into Router.List without coverage.
type majorityLister struct{ access.Backend }

func (m majorityLister) ListWithLocal(
	ctx context.Context, span replication.Span, l replication.Level,
) (replication.Listing, replication.Receipt, error) {
	return m.List(ctx, span, l)
}

func (p *process) list(span replication.Span) (page replication.Listing, err error) {
	ok := false
	switch {
	case p.isOldRelease.Load():
		r := router.Router{Backend: majorityLister{p.router.Backend}, Databases: p.databases}
		page, _, err = r.ListWithLocal(context.Background(), span, replication.LevelQuorum)
		return page, err
	case p.w.bug == ignoredEntries:
		page, ok = p.databases.Engine.ListWithoutEntries(span)
	case p.w.bug == unconfirmedScan && span.KeysOnly:
		page, ok = p.databases.Engine.ListUnconfirmed(span)
	}
	if !ok {
		page, _, err = p.router.List(context.Background(), span, replication.LevelQuorum)
	}
	return page, err
}

// life has the positions of the requests for a key in the order of events. A key is created only once.
type life struct{ created, deleting, deleted uint64 }

const never = math.MaxUint64

// scanChecker writes short-lived keys, and checks scans against their lives.
type scanChecker struct {
	w     *world
	mu    sync.Mutex // guards the fields below
	lives map[string]life
	idle  []string // the existing keys that no client is using
}

func (c *scanChecker) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// write creates, overwrites or deletes a key, usually through the first two nodes.
func (c *scanChecker) write() {
	w := c.w
	all := w.all()
	p := all[w.draw(min(len(all), 2+w.draw(20)/19*len(all)))]
	key := fmt.Sprintf("%s%02d-%d", dataPrefix, w.draw(100), w.serial.Add(1))
	l := life{never, never, never}
	isNew := true
	deletes := false
	c.locked(func() {
		if i := w.draw(24); i < len(c.idle) {
			key, isNew, deletes = c.idle[i], false, w.draw(2) == 0
			c.idle = slices.Delete(c.idle, i, i+1)
			l = c.lives[key]
		}
		if deletes {
			l.deleting = min(l.deleting, w.serial.Add(1))
		}
		c.lives[key] = l
	})
	_, err := w.doPortable(p, false, func(tx *engine.Tx) []string {
		if isNew || tx.Get(key).Exists {
			tx.Put(key, engine.Value{Exists: !deletes})
		}
		return nil
	})
	w.note("%s: write %s, new %t, delete %t: %v", p, key, isNew, deletes, err)
	switch {
	case err == nil && isNew:
		l.created = w.serial.Add(1)
	case err == nil && deletes:
		l.deleted = w.serial.Add(1)
	}
	c.locked(func() {
		c.lives[key] = l
		if l.created != never && l.deleted == never {
			c.idle = append(c.idle, key)
		}
	})
	time.Sleep(w.upTo(20 * time.Millisecond))
}

// scan requests each page from a random node. Every page must have the guarantees of a scan of its own, because
// separate scans share their cursors.
func (c *scanChecker) scan() {
	w := c.w
	span := replication.Span{Prefix: dataPrefix, Limit: 1 + w.draw(12), KeysOnly: w.draw(4) > 0}
	for {
		p := w.pick()
		began := w.serial.Add(1)
		page, err := p.list(span)
		if err != nil || p.hasCrashed() {
			time.Sleep(100 * time.Millisecond)
			return
		}
		if problem := c.checkPage(span, page, began, w.serial.Add(1)); problem != "" {
			w.report(wrongScan, "%s has listed %+v as %v: %s", p, span, page, problem)
		}
		if span.After = page.Next; page.Next == "" {
			return
		}
	}
}

func (c *scanChecker) checkPage(span replication.Span, page replication.Listing, began, ended uint64) string {
	if err := span.ValidateResult(replication.RangeResult{Entries: page.Keys}); err != nil {
		return err.Error()
	}
	listed := make(map[string]bool)
	for _, e := range page.Keys {
		listed[e.Key] = true
		if page.Next != "" && e.Key > page.Next || !span.KeysOnly && e.Version.Origin == 0 {
			return e.Key + " is beyond the page, or lacks its version"
		}
	}
	var lives map[string]life
	c.locked(func() { lives = maps.Clone(c.lives) })
	for key, l := range lives {
		isInPage := key > span.After && (page.Next == "" || key <= page.Next)
		switch {
		case listed[key] && l.deleted < began:
			return key + " was deleted before"
		case !listed[key] && isInPage && l.created < began && l.deleting > ended:
			return key + " is missing"
		}
	}
	return ""
}

func checkScans(w *world, runClients func(write, scan func())) {
	w.create()
	c := &scanChecker{w: w, lives: make(map[string]life)}
	runClients(c.write, c.scan)
}

func runScans(w *world) { scanBesideFailingOwners(w, 7*time.Second) }

func scanBesideFailingOwners(w *world, d time.Duration) {
	checkScans(w, func(write, scan func()) {
		saboteur := func() {
			time.Sleep(3*time.Second + w.upTo(time.Second))
			if owner := w.running(w.pick().localHead().Ownership.Owner); owner != nil {
				w.failOwner(owner)
			}
		}
		var clients []func() error
		for _, client := range []func(){write, write, write, scan, scan, saboteur} {
			clients = append(clients, func() error {
				client()
				return nil
			})
		}
		w.withoutFaults(d, clients...)
	})
}

// runScanWithoutWriteBack scans on a node that lacks the tombstone of a delete by itself or by another node.
func runScanWithoutWriteBack(w *world) {
	all := w.startWithOldValue()
	span := replication.Span{Prefix: checkedKey, Limit: 10, KeysOnly: true}
	for _, writer := range all[:2] {
		all[0].beforeApply.Store(nil)
		must(0, w.setOn(all[0], checkedKey, "old"))
		w.keepWriting(all[0])
		if page := must(all[0].list(span)); len(page.Keys) != 1 {
			w.report(wrongScan, "got %v, want %s", page, checkedKey)
		}
		all[0].rejectWrites(checkedKey)
		must(0, w.doOn(writer, false, func(_ *process, tx *engine.Tx) error {
			tx.Delete(checkedKey)
			return nil
		}))
		w.keepWriting(all[0])
		if page := must(all[0].list(span)); len(page.Keys) > 0 {
			w.report(wrongScan, "got %v after a delete on %s", page, writer)
		}
	}
}

func TestAScanDoesNotWaitForASilentOwner(t *testing.T) {
	check(t, func(w *world) {
		owner, sender := w.startForwarding()
		sender.interceptBatch.Store(new(func(deliverFunc) ([]byte, error) {
			time.Sleep(replication.RequestTimeout)
			return nil, errRefused
		}))
		began := time.Now()
		page := must(sender.list(replication.Span{Prefix: "9/", Limit: 10, KeysOnly: true}))
		if took := time.Since(began); len(page.Keys) != 1 || took > time.Second/2 || sender.interceptBatch.Load() != nil {
			w.report(wrongScan, "got %v after %v beside the silent owner %s", page, took, owner)
		}
	})
}
