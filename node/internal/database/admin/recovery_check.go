package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

const (
	// maxNamedKeys limits the corrupt keys that a Report names.
	maxNamedKeys = 1000
	// repairBatch is the number of unused pages that one transaction deletes.
	repairBatch = 500
)

// Report is the result of Recovery.Check. It describes the database before any repair.
type Report struct {
	// Keys is the number of keys, and CountedKeys the number that the head has.
	Keys, CountedKeys int64
	// Pages is the number of pages that collections use. UnusedPages belong to no key, and no sweep would
	// remove them. They are counted only if no key is corrupt, because they may belong to such a key.
	Pages, UnusedPages int64
	// CorruptKeys is the number of keys that no repair can fix. Corrupt names the first of them.
	CorruptKeys int64
	Corrupt     []CorruptKey
	// IsHeadRebuilt is set if a repair has replaced an unreadable head.
	IsHeadRebuilt bool
}

// CorruptKey is a key whose value cannot be used.
type CorruptKey struct{ Key, Reason string }

// Check compares the key count of a database with its records, and verifies all pages of its collections. With
// repair, it also corrects the count, deletes the unused pages and rebuilds an unreadable head.
//
// It reads a Snapshot, so clients continue meanwhile. It needs one bit of memory for each page. It cannot
// detect a stale value, so it does not remove the mark of a suspect database.
func (r *Recovery) Check(ctx context.Context, number int, repair bool) (Report, error) {
	c := &checker{recovery: r, ctx: ctx, number: number, repairs: repair, trees: make(map[string]pageSet)}
	var err error
	if repair {
		if c.report.IsHeadRebuilt, err = r.ensureHead(ctx, number); err != nil {
			return Report{}, err
		}
	}
	c.snapshot, err = r.Snapshot(ctx, backup.Scope{Prefix: head.Prefix(number)}, func() (*replication.Backup, error) {
		records, _, err := r.cfg.Coordinator.Backup(ctx)
		return records, err
	})
	if err != nil {
		return Report{}, err
	}
	defer c.snapshot.Close()
	c.head = c.snapshot.heads[number]
	switch {
	case c.head == nil:
		return Report{}, errNoDatabase(number)
	case c.head.State == head.Unreadable:
		return Report{}, errUnreadableHead(number)
	case c.head.State != head.Ready:
		return Report{}, store.NotReadyError(number, c.head.State)
	}
	c.report.CountedKeys = c.head.Keys
	for _, step := range []func() error{c.checkKeys, c.checkHolds, c.correctCount, c.findUnusedPages} {
		if err := step(); err != nil {
			return Report{}, err
		}
	}
	return c.report, nil
}

// checker is one run of Recovery.Check.
type checker struct {
	recovery *Recovery
	ctx      context.Context
	number   int
	repairs  bool
	snapshot *Snapshot
	head     *head.Head
	report   Report
	// trees has the pages that were reached in each tree. The set is nil if the tree has a garbage marker.
	trees map[string]pageSet
}

// pageSet is a set of page numbers, in words of 64 bits.
type pageSet map[uint64]uint64

func (s pageSet) has(n uint64) bool { return s[n/64]&(1<<(n%64)) != 0 }
func (s pageSet) add(n uint64)      { s[n/64] |= 1 << (n % 64) }

// entries yields the live records of the database, without their values.
func (c *checker) entries() iter.Seq2[replication.Entry, error] {
	return func(yield func(replication.Entry, error) bool) {
		for _, r := range c.snapshot.entries {
			if !yield(replication.Entry{Key: r.Key, Meta: r.Meta()}, nil) {
				return
			}
		}
		for e, err := range c.snapshot.Entries() {
			if !yield(e, cmp.Or(err, c.ctx.Err())) {
				return
			}
		}
	}
}

// corruption is a fault of one key. Any other error fails the check.
type corruption struct{ error }

// read returns the value of a record that must exist.
func (c *checker) read(key string) (stored record, err error) {
	if e := c.head.Entries[key]; e != nil {
		stored, err = c.snapshot.readEntry(c.ctx, e.Record(key))
	} else {
		stored, err = c.snapshot.Fetch(c.ctx, key)
	}
	switch {
	case errors.Is(err, replication.ErrDamaged):
		return stored, corruption{errors.New("no member has a readable copy")}
	case errors.Is(err, replication.ErrNotFound), err == nil && !c.head.IsVisible(stored.Meta()):
		return stored, corruption{errors.New("the record is missing")}
	}
	return stored, cmp.Or(err, c.ctx.Err())
}

// note adds key to the report if err is a corruption, and returns any other error.
func (c *checker) note(key string, err error) error {
	if _, isCorrupt := errors.AsType[corruption](err); !isCorrupt {
		return err
	}
	c.report.CorruptKeys++
	if len(c.report.Corrupt) < maxNamedKeys {
		c.report.Corrupt = append(c.report.Corrupt, CorruptKey{key, err.Error()})
	}
	return nil
}

// checkKeys reads all keys with their pages, and the garbage markers.
func (c *checker) checkKeys() error {
	for e, err := range c.entries() {
		switch {
		case err != nil:
		case !replication.IsInternalKey(e.Key):
			c.report.Keys++
			err = c.note(e.Key, c.checkKey(e.Key))
		case strings.HasPrefix(e.Key, head.GarbagePrefix):
			if marker, err := c.read(e.Key); err == nil { // otherwise the pages count as unused
				c.trees[string(marker.Value)] = nil
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) checkKey(key string) (err error) {
	root, err := c.read(key)
	if err != nil || !collection.IsPaged(root.ContentType) {
		return err
	}
	reached := make(pageSet)
	if tree := collection.TreeOf(root.ContentType, root.Value); tree != "" {
		if c.trees[tree] != nil {
			return corruption{errors.New("another key has the same pages")}
		}
		c.trees[tree] = reached
	}
	paged, err := collection.Open(collection.TypeOf(root.ContentType), root.Value, checkedPages{c: c, reached: reached})
	if err != nil {
		return corruption{err}
	}
	defer func() {
		switch value := recover().(type) {
		case nil:
		case pageFailure:
			err = value.err
		default:
			err = corruption{fmt.Errorf("%v", value)}
		}
	}()
	paged.Verify()
	return nil
}

// pageFailure is the panic with which checkedPages reports a page that it cannot read.
type pageFailure struct{ err error }

// checkedPages implements the part of collection.Pages that collection.Paged.Verify uses.
type checkedPages struct {
	collection.Pages
	c       *checker
	reached pageSet
}

// Load implements collection.Pages.
func (p checkedPages) Load(tree string, n uint64, decode func([]byte) (collection.Page, error)) collection.Page {
	if p.reached.has(n) {
		panic(fmt.Errorf("page %d is used twice", n))
	}
	p.reached.add(n)
	p.c.report.Pages++
	stored, err := p.c.read(head.PageKey(tree, n))
	if err != nil {
		panic(pageFailure{fmt.Errorf("page %d: %w", n, err)})
	}
	page, err := decode(stored.Value)
	if err != nil {
		panic(fmt.Errorf("page %d: %w", n, err))
	}
	return page
}

// checkHolds reads the held elements that have a record of their own.
func (c *checker) checkHolds() error {
	for _, held := range c.head.Holds {
		if len(held.Elements) > 0 {
			continue
		}
		if _, err := c.read(held.RecordKey()); err != nil {
			if err := c.note(held.Key, fmt.Errorf("popped elements that await redelivery: %w", err)); err != nil {
				return err
			}
		}
	}
	return nil
}

// findUnusedPages counts the pages that checkKeys has not reached, and deletes them in a repair.
func (c *checker) findUnusedPages() error {
	if c.report.CorruptKeys > 0 {
		return nil
	}
	var batch []replication.Entry
	for e, err := range c.entries() {
		if err != nil {
			return err
		}
		if !c.isUnusedPage(e.Key) {
			continue
		}
		c.report.UnusedPages++
		batch = append(batch, e)
		if len(batch) == repairBatch {
			if err := c.deleteUnchanged(batch); err != nil {
				return err
			}
			batch = nil
		}
	}
	return c.deleteUnchanged(batch)
}

func (c *checker) isUnusedPage(key string) bool {
	if !strings.HasPrefix(key, replication.PagePrefix) {
		return false
	}
	if longname.IsRecordKey(key) {
		return c.isUnusedName(key)
	}
	end := strings.LastIndexByte(key, '.') + 1
	reached, isKnown := c.trees[key[:end]]
	n, err := strconv.ParseUint(key[end:], 10, 64)
	return !isKnown || reached != nil && (err != nil || !reached.has(n))
}

// isUnusedName reports whether a name record has outlived its key.
func (c *checker) isUnusedName(recordKey string) bool {
	stored, err := c.read(recordKey)
	if err != nil {
		return false
	}
	key := longname.KeyOf(string(stored.Value))
	if own, _ := longname.RecordKey(key); own != recordKey {
		return true // it comes from the backup of another database
	}
	_, err = c.read(key) // checkKeys has found no corrupt key
	_, isMissing := errors.AsType[corruption](err)
	return isMissing
}

// deleteUnchanged deletes unused pages, except those whose numbers have been reused since the snapshot.
func (c *checker) deleteUnchanged(pages []replication.Entry) error {
	if len(pages) == 0 {
		return nil
	}
	return c.repair(func(tx engine.AdminTx) error {
		for _, e := range pages {
			if tx.StampOf(e.Key) == e.Version.Wall {
				tx.Overwrite(e.Key, engine.Value{})
			}
		}
		return nil
	})
}

// correctCount adds the error of the snapshot to the count, which later transactions have not changed. The
// correction takes the place of the last restore in the head, so that concurrent repairs apply it only once.
func (c *checker) correctCount() error {
	if c.report.Keys == c.report.CountedKeys {
		return nil
	}
	return c.repair(func(tx engine.AdminTx) error {
		if tx.Head().Restore != c.head.Restore {
			return errkind.Errorf(errkind.ErrDatabaseBusy,
				"Another repair has changed database %d meanwhile. Repeat the check.", c.number)
		}
		tx.ChangeHead().Restore = head.RestoreProgress{ID: 1 + rand.Uint64N(math.MaxUint64)}
		tx.ChangeHead().Keys += c.report.Keys - c.report.CountedKeys
		return nil
	})
}

// repair runs a transaction if repairs are allowed, unless a flush has removed the checked records.
func (c *checker) repair(run func(engine.AdminTx) error) error {
	if !c.repairs {
		return nil
	}
	ctx, err := replication.NextStep(c.ctx)
	if err != nil {
		return err
	}
	return c.recovery.engine.Administer(ctx, c.number, func(tx engine.AdminTx) error {
		if h := tx.Head(); h.State != head.Ready || h.Created != c.head.Created || h.Floor != c.head.Floor {
			return nil
		}
		return run(tx)
	})
}
