package admin

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// A conversion turns the plain records of a database into write-backs. It starts as a creation, which stops the
// plain writes (A7). Once every node has all of them, the database enters the state Converting, in which it rejects
// its clients. Any node can then list the records on a majority, and commit their values in key order. The head has
// the last key, so each is committed once, and the work resumes after any crash.
//
// Values do not change meanwhile, so every live record has the right one, whether or not it has been converted.

// maxConvertedBytes is the size of the values from which a batch takes no further one.
const maxConvertedBytes = engine.MaxHeadBytes / 2

// Convert is like Create, but keeps the plain keys of the database. It returns when their conversion has finished,
// which the members complete in the background if ctx is done first. hidesShared lets database 0 hide the keys without
// a number from Redis clients.
func (c *Catalogue) Convert(ctx context.Context, number int, s head.Settings, hidesShared bool) (isNew bool, _ error) {
	wanted := creation{Settings: s, hides: head.HideAll, mayConvert: true}
	var err error
	if hidesShared {
		_ = c.recordSharing(ctx) // without the mark, the operator may have to decide again after a drop
	} else if wanted.hides, err = c.chooseHiding(ctx, number); err != nil {
		return false, err
	}
	return c.convert(ctx, number, wanted)
}

func (c *Catalogue) convert(ctx context.Context, number int, wanted creation) (isNew bool, _ error) {
	isNew, err := c.create(ctx, number, wanted)
	for err == nil {
		var step context.Context
		if step, err = replication.NextStep(ctx); err != nil {
			break
		}
		var h *head.Head
		switch h, err = c.store.ReadHead(step, number); {
		case err != nil:
		case h.State == head.Ready:
			return isNew, nil
		case h.State == head.Converting:
			err = c.awaitLocalConversion(ctx, number)
		default:
			err = store.NotReadyError(number, h.State)
		}
	}
	return false, err
}

// awaitLocalConversion waits until this node's head is no longer that of a conversion. It does not decode that head,
// which has a whole batch.
func (c *Catalogue) awaitLocalConversion(ctx context.Context, number int) error {
	for {
		if err := sleep.For(ctx, confirmationPause); err != nil {
			return err
		}
		if r, _ := c.store.LocalRecord(head.Key(number)); r.ContentType != head.ConvertingType {
			return nil
		}
	}
}

// checkConversion returns nil if every node can convert a database and has all its records. It is the counterpart
// of checkEmpty.
func (c *Catalogue) checkConversion(ctx context.Context, number int, l level, hides head.Hiding) error {
	if err := c.checkShared(ctx, number, l, hides); err != nil {
		return err
	}
	if reason := c.findObstacle(ctx, number); reason != "" {
		return errkind.Errorf(errNotEmpty,
			"Database %d has keys, and their conversion cannot start. %s", number, reason)
	}
	return nil
}

// findObstacle returns why a conversion cannot start and what to do, or "".
func (c *Catalogue) findObstacle(ctx context.Context, number int) string {
	if down := c.memberNames(func(m replication.Member) bool { return !m.Live }); down != "" {
		return "It needs all members and replicas, and these are down: " + down + ". Start or forget them."
	}
	if c.recovery.IsSuspect(number) { // its collections may refer to pages
		return "The database is suspect. Restore or drop it."
	}
	if err := c.cfg.Coordinator.Writable(); err != nil && store.IsOutOfSpace(err) {
		return "Too few members have disk space. Free some, and retry."
	}
	if err := c.cfg.Coordinator.AwaitEverywhere(ctx); err != nil {
		return "It needs every write on every node: " + err.Error() + ". Check snakes status, and retry."
	}
	return ""
}

// ContinueConversion converts the keys that follow those in the local head h, and opens the database. It returns
// early if another node has got further.
func (c *Catalogue) ContinueConversion(ctx context.Context, number int, h *head.Head) error {
	for after := h.Converted; ; {
		values, last, err := c.readBatch(ctx, number, h.Copies, after)
		if err == nil && last == "" { // clients at level one read only records
			_, err = c.engine.Settle(ctx, number)
		}
		if err != nil {
			return err
		}
		var isCurrent bool
		var keys int64
		err = c.engine.Administer(ctx, number, func(tx engine.AdminTx) error {
			next := tx.Head()
			isCurrent = next.State == head.Converting && next.Created == h.Created && next.Converted == after
			if !isCurrent {
				return nil
			}
			if err := addBatch(tx, values, after); err != nil {
				return err
			}
			tx.ChangeHead().Converted = last
			if last == "" {
				next.State = head.Ready
			}
			keys = next.Keys
			return nil
		})
		if err != nil || !isCurrent {
			return err
		}
		if last == "" {
			c.cfg.Logger.Info("database converted", "database", number, "keys", keys)
			return nil
		}
		after = last
	}
}

// readBatch returns a batch of the values that follow a key, in either phase of a conversion that may be a copy. last
// is the key up to which it has read, or "" if there is none left. Expired values are included, and the database
// deletes them once it is ready.
func (c *Catalogue) readBatch(
	ctx context.Context, number int, copies bool, after string,
) (values []record, last string, _ error) {
	if key, isCopying := strings.CutPrefix(after, copyCursor); isCopying {
		return c.readCopied(ctx, key)
	}
	span := replication.Span{Prefix: head.Prefix(number), After: after, Limit: replication.MaxSpan}
	page, err := c.cfg.Coordinator.ListStored(ctx, span, replication.LevelQuorum)
	if err != nil {
		return nil, "", err
	}
	values, last, err = c.readListed(ctx, number, page)
	if last == "" && copies {
		last = copyCursor
	}
	return values, last, err
}

// addBatch writes the result of readBatch.
func addBatch(tx engine.AdminTx, values []record, after string) error {
	if strings.HasPrefix(after, copyCursor) {
		return addCopies(tx, values)
	}
	for _, r := range values {
		tx.Overwrite(r.Key, engine.Value{Exists: true, ContentType: r.ContentType, Bytes: r.Value, Ends: r.Ends})
	}
	return nil
}

// readListed is the part of readBatch that reads the first values of a page.
func (c *Catalogue) readListed(
	ctx context.Context, number int, page replication.Listing,
) (values []record, last string, _ error) {
	var keys []string
	last = page.Next
	for size := int64(0); len(keys) < len(page.Keys) && size < maxConvertedBytes; {
		e := page.Keys[len(keys)]
		keys = append(keys, e.Key)
		size += e.Size
		last = e.Key
	}
	records, err := c.readConfirmed(ctx, keys)
	if store.IsDamage(err) {
		records, err = c.readReadable(ctx, number, keys)
	}
	for _, r := range records {
		if !r.Deleted && !r.Version.IsZero() {
			values = append(values, r)
		}
	}
	return values, last, err
}

// readConfirmed returns the local records of keys, which are sorted, or those of a majority where they differ.
func (c *Catalogue) readConfirmed(ctx context.Context, keys []string) ([]record, error) {
	c.cfg.Preload(ctx, keys)
	records := make([]record, len(keys))
	known := make([]replication.KeyVersion, len(keys))
	for i, key := range keys {
		records[i], _ = c.store.LocalRecord(key) // an unreadable record has no version, so it differs
		known[i] = replication.KeyVersion{Key: key, Version: records[i].Version}
	}
	differing, _, err := c.cfg.Coordinator.Confirm(ctx, known, math.MaxInt64) // readListed has limited the size
	for _, r := range differing {
		i, _ := slices.BinarySearch(keys, r.Key)
		records[i] = r
	}
	return records, err
}

// readReadable reads keys of which some have a corrupt copy. It skips those that too few members can read, and marks
// the database as suspect, because one such key must not keep all others unavailable.
func (c *Catalogue) readReadable(ctx context.Context, number int, keys []string) ([]record, error) {
	read := func(key string) (result replication.Result) {
		result.Record, _, result.Err = c.cfg.Coordinator.Get(ctx, key, replication.LevelQuorum)
		return result
	}
	results := concurrently(keys, func(key string) replication.Result {
		result := read(key)
		for began := time.Now(); c.store.IsLostHead(result.Err) && time.Since(began) < repairTime; result = read(key) {
			if err := sleep.For(ctx, repairTime/10); err != nil {
				return replication.Result{Err: err}
			}
		}
		return result
	})
	var records []record
	for i, result := range results {
		switch {
		case result.Err == nil:
			records = append(records, result.Record)
		case errors.Is(result.Err, replication.ErrNotFound):
		case !c.store.IsLostHead(result.Err):
			return nil, result.Err
		default:
			if err := c.recovery.MarkSuspect(ctx, number); err != nil {
				return nil, err
			}
			c.cfg.Logger.Error("the conversion of a database skips a corrupt key", "db", number, "key", keys[i])
		}
	}
	return records, nil
}

// concurrently returns the result of run for each item.
func concurrently[T any](items []T, run func(T) replication.Result) []replication.Result {
	results := make([]replication.Result, len(items))
	var running sync.WaitGroup
	for i, item := range items {
		running.Go(func() { results[i] = run(item) })
	}
	running.Wait()
	return results
}
