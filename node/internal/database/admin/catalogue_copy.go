package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// A copy is a conversion of database 0 with a second phase, which commits the values of the keys without a number
// under the prefix of that database. It therefore also rejects clients until it has finished, and resumes after a
// crash. HTTP clients can change those keys meanwhile, and the copy has each value as it was at some time.

// copyCursor precedes the last key in control.Converted during the second phase.
const copyCursor = "copy:"

var errCopying = errkind.Errorf(errkind.ErrDatabaseBusy,
	"Database 0 is receiving a copy of the keys without a number, so a backup of it would lack keys. "+
		"Retry when the copy has finished.")

// CopyZero is like Convert for database 0, and also gives it a copy of the keys without a number. If both x and 0/x
// exist, it fails with errkind.ErrNeedsForce, unless force is set. The database then keeps the value of 0/x.
func (c *Catalogue) CopyZero(ctx context.Context, s head.Settings, force bool) (isNew bool, _ error) {
	h, err := c.store.ReadHead(ctx, 0)
	if err == nil && !h.IsCreated() && !force {
		err = c.checkCollisions(ctx)
	}
	if err == nil {
		err = c.recordSharing(ctx)
	}
	if err == nil {
		isNew, err = c.convert(ctx, 0, creation{Settings: s, hides: head.HideAll, mayConvert: true, copies: true})
	}
	if err == nil {
		ctx, err = replication.NextStep(ctx)
	}
	if err == nil {
		h, err = c.store.ReadHead(ctx, 0)
	}
	if err == nil && !h.Copies {
		err = errkind.Errorf(errkind.ErrDatabaseState, "Database 0 exists already, so nothing was copied. "+
			"To delete its keys and replace it with a copy, run 'snakes db drop 0' first.")
	}
	return isNew && err == nil, err
}

// checkCollisions returns an error if the copy of a key would have the name of an existing key.
func (c *Catalogue) checkCollisions(ctx context.Context) error {
	if err := c.cfg.Coordinator.CatchUp(ctx); err != nil {
		return err
	}
	const maxNamed = 10
	var keys []string
	now := c.cfg.Replica.Instant()
	for key := range c.unnumberedKeys {
		meta, err := c.cfg.Replica.Store.Lookup(longname.KeyOf(nameOfCopy(key)))
		if err == nil && !meta.Deleted && !now.IsExpired(meta.Ends) {
			keys = append(keys, key)
		}
	}
	if keys == nil {
		return nil
	}
	return errkind.Errorf(errkind.ErrNeedsForce, "%s both without a number and under 0/, such as %s. "+
		"Rename or delete one of each pair, or else Redis clients get the value under 0/.",
		text.Count(len(keys), "name exists", "names exist"), strings.Join(keys[:min(len(keys), maxNamed)], ", "))
}

// nameOfCopy returns the whole name, with the number of the database, of the copy of a key.
func nameOfCopy(key string) string { return head.Prefix(0) + longname.Name(key, nil) }

// readCopied is readBatch for the second phase.
func (c *Catalogue) readCopied(ctx context.Context, after string) (values []record, last string, _ error) {
	span := replication.Span{After: after, Limit: replication.MaxSpan}
	page, err := c.cfg.Coordinator.ListStored(ctx, span, replication.LevelQuorum)
	if err != nil {
		return nil, "", err
	}
	hasNumber := func(e replication.Entry) bool { return dbnumber.Of(e.Key) != head.None }
	page.Keys = slices.DeleteFunc(page.Keys, hasNumber)
	if number := dbnumber.Of(page.Next); number != head.None {
		page.Next = (head.Prefix(number) + strings.Repeat("~", replication.MaxKeyBytes))[:replication.MaxKeyBytes]
	}
	values, last, err = c.readListed(ctx, 0, page)
	if last != "" {
		last = copyCursor + last
	}
	return values, last, err
}

// addCopies writes the copies of values into database 0. It never replaces a key, because that would delete the only
// instance of its value.
func addCopies(tx engine.AdminTx, values []record) error {
	for _, r := range values {
		name := nameOfCopy(r.Key)
		key := longname.KeyOf(name)
		if !tx.Add(key, engine.Value{Exists: true, ContentType: r.ContentType, Bytes: r.Value, Ends: r.Ends}) {
			continue
		}
		if recordKey, isShortened := longname.RecordKey(key); isShortened {
			tx.Overwrite(recordKey, engine.Value{Exists: true, ContentType: head.BinaryType, Bytes: []byte(name)})
		}
	}
	return tx.CheckGrowth()
}

// DescribeUncopied returns a sentence for each group of keys that Redis clients may not find after CopyZero.
func (c *Catalogue) DescribeUncopied(numbers []int) (warnings []string) {
	if len(numbers) > 0 {
		warnings = append(warnings, fmt.Sprintf("A name that begins with a number and a slash is not copied. "+
			"If Redis clients wrote such names in database 0, they now find the rest of each name in the database "+
			"with that number: %s.", text.FormatRanges(numbers)))
	}
	shortened := 0
	for key := range c.unnumberedKeys {
		if isShortened(key) {
			shortened++
		}
	}
	if shortened > 0 {
		warnings = append(warnings, fmt.Sprintf("Only the shortened names of %s were stored, so applications do not "+
			"find the copies. SCAN with MATCH '*~sha256:*' lists them.",
			text.Count(shortened, "long key", "long keys")))
	}
	return warnings
}
