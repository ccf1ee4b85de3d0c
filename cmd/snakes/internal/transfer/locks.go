package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/lockkey"
)

// This file keeps a text import from writing or overwriting locks. Either can give a lock two holders, or a
// holder that never releases it.

// maxLock exceeds the size of any lock in bytes.
const maxLock = 1 << 20

// skipsLock reports whether e is a lock or would replace one, and then adds its key to i.locks.
func (i *importer) skipsLock(e importEntry) bool {
	// Most formats have no content types, and nodes use a lock whatever its type.
	if e.key != "" && lockkey.IsLock(e.key, cmp.Or(e.Type, lockkey.ContentType), e.Value) {
		i.locks[e.key] = true
	}
	return i.locks[e.key]
}

// inspectKeys compares the prefix if there is one. In any case, it adds the cluster's locks that the file would
// replace to i.locks, and reports all of i.locks.
func (i *importer) inspectKeys(ctx context.Context) error {
	isCompared, err := i.compare(ctx)
	if err == nil && !isCompared && i.keys > 0 && !i.options.IfAbsent {
		err = i.findLocks(ctx)
	}
	if len(i.locks) > 0 {
		i.Note(cli.DescribeSkippedLocks(slices.Sorted(maps.Keys(i.locks))))
	}
	if err != nil {
		return fmt.Errorf("nothing was written: %w", err)
	}
	return nil
}

// findLocks reads the keys of the file from the cluster. One page of a listing saves the reads of the keys that it
// shows to be missing, so an import into an empty prefix needs none.
func (i *importer) findLocks(ctx context.Context) error {
	page, err := i.cluster.fetchPage(ctx, client.Span{Prefix: i.commonPrefix, Limit: client.MaxPage})
	isListed := err == nil
	switch {
	case isListingBlocked(err):
	case err != nil || len(page.Keys) == 0 && page.Next == "":
		return err
	}
	listed := make(map[string]bool)
	for _, key := range page.Keys {
		listed[key.Key] = true
	}
	var reads []client.Operation
	size := int64(0) // of the new values, which estimates that of the old ones
	for e, err := range i.entries {
		if err != nil {
			return err
		}
		isMissing := isListed && !listed[e.key] && (page.Next == "" || e.key <= page.Next)
		if isMissing || e.invalid != nil || e.Folder || hasExpired(e.Entry) {
			continue
		}
		if e.Size() > maxLock && i.cluster.hasLargeValue(ctx, e.key) {
			continue
		}
		reads = append(reads, client.Operation{Key: e.key})
		if size += e.Size(); len(reads) == client.MaxBatch || size > client.MaxBatchBytes {
			if err := i.readLocks(ctx, reads); err != nil {
				return err
			}
			reads = nil
			size = 0
		}
	}
	return i.readLocks(ctx, reads)
}

// hasLargeValue reports whether a listing shows that a key is too large for a lock. A read of a large collection is
// slow, and fails if the collection changes meanwhile.
func (c *Cluster) hasLargeValue(ctx context.Context, key string) bool {
	page, _ := c.fetchPage(ctx, client.Span{Prefix: key, Limit: 1}) // after an error, the caller reads the key
	return len(page.Keys) > 0 && page.Keys[0].Key == key && page.Keys[0].Size > maxLock
}

func (i *importer) readLocks(ctx context.Context, reads []client.Operation) error {
	ctx, cancel := cli.WithTimeout(ctx, i.cluster.Timeout)
	defer cancel()
	results, _ := i.cluster.Client.Batch(ctx, reads) // the error is also in the results
	for n, r := range results {
		switch {
		case errors.Is(r.Err, client.ErrNotFound), errors.Is(r.Err, client.ErrTooLarge):
		case errors.Is(r.Err, client.ErrForbidden), errors.Is(r.Err, client.ErrBadRequest): // the write fails too
		case r.Err != nil:
			return r.Err
		case lockkey.IsLock(reads[n].Key, r.Value.ContentType, r.Value.Data):
			i.locks[reads[n].Key] = true
			i.keys--
		}
	}
	return nil
}
