package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/version"
)

// Conflict describes a key that has conflicting values. A conflicting value was overwritten by a
// write whose coordinator had not seen it, and is kept in a separate record. CouchDB calls such
// values conflicts, and Riak calls them siblings.
type Conflict struct {
	Key string
	// Count is the number of conflicting values, and Since is when the first one was detected.
	Count int
	Since time.Time
}

// Conflicts is one page of a list of conflicts.
type Conflicts struct {
	Found []Conflict
	// Next is the cursor for the next page. It is empty on the last page.
	Next string
}

// ConflictsWithin lists up to limit keys that start with prefix and have conflicting values, at the
// given consistency level. after is empty for the first page, and otherwise the Next of the previous
// page, which never refers to a key without that prefix. The errors are those of List.
func (c *Coordinator) ConflictsWithin(
	ctx context.Context, prefix, after string, limit int, level quorum.Level,
) (page Conflicts, receipt kv.Receipt, err error) {
	span := kv.Span{Prefix: kv.ConflictPrefix, Limit: kv.MaxSpan}
	if after != "" {
		span.After = kv.ConflictPrefix + after
	}
	indexes := make(map[string]int) // maps a key to its position in page.Found
	for {
		var names Listing
		if names, receipt, err = c.List(ctx, span, level); err != nil {
			return Conflicts{}, receipt, err
		}
		for _, e := range names.Keys {
			key, err := c.keyOfConflict(ctx, e.Key)
			if err != nil || !strings.HasPrefix(key, prefix) {
				continue // after an error, the conflict has just been resolved or its record is unreadable
			}
			i, known := indexes[key]
			if !known {
				if i = len(page.Found); i == limit {
					page.Next = after
					return page, receipt, nil
				}
				indexes[key] = i
				page.Found = append(page.Found, Conflict{Key: key, Since: e.Version.Time()})
			}
			found := &page.Found[i]
			found.Count++
			if e.Version.Time().Before(found.Since) {
				found.Since = e.Version.Time()
			}
			after = strings.TrimPrefix(e.Key, kv.ConflictPrefix)
		}
		if names.Next == "" {
			return page, receipt, nil
		}
		span.After = names.Next
	}
}

// keyOfConflict returns the key that a conflicting value belongs to, given the name of its record. It
// reads the record if the name does not contain the key.
func (c *Coordinator) keyOfConflict(ctx context.Context, name string) (string, error) {
	key, _, err := kv.ParseConflictKey(name)
	if err != nil || key != "" {
		return key, err
	}
	record, _, err := c.get(ctx, name, quorum.LevelDefault, false)
	if err != nil {
		return "", err
	}
	value, err := kv.DecodeConflictValue(record)
	return value.Key, err
}

// ConflictVersions returns the versions of the conflicting values of key, oldest first. The error wraps
// ErrBadKey or is one of List.
func (c *Coordinator) ConflictVersions(
	ctx context.Context, key string, level quorum.Level,
) (versions []version.Version, receipt kv.Receipt, err error) {
	if err := kv.ValidKey(key); err != nil {
		return nil, kv.Receipt{}, err
	}
	span := kv.Span{Prefix: kv.ConflictPrefixOf(key), Limit: kv.MaxSpan}
	for {
		names, receipt, err := c.List(ctx, span, level)
		if err != nil {
			return nil, receipt, err
		}
		for _, e := range names.Keys {
			if _, v, err := kv.ParseConflictKey(e.Key); err == nil && kv.ConflictKey(key, v) == e.Key {
				versions = append(versions, v)
			}
		}
		span.After = names.Next
		if span.After == "" {
			slices.SortFunc(versions, version.Version.Compare)
			return versions, receipt, nil
		}
	}
}

// GetConflictValue returns the conflicting value of key with version v. The errors are those of Get.
func (c *Coordinator) GetConflictValue(ctx context.Context, key string, v version.Version) (kv.ConflictValue, error) {
	record, _, err := c.Get(ctx, kv.ConflictKey(key, v), quorum.LevelDefault)
	if err != nil {
		return kv.ConflictValue{}, err
	}
	return kv.DecodeConflictValue(record)
}

// LargestConflictSize returns the size of the largest conflicting value of key in the local store, which
// nearly always has all of them.
func (c *Coordinator) LargestConflictSize(key string) (bytes int64) {
	// An error is treated as an empty result.
	found, _ := c.replica.Store.Range(kv.Span{Prefix: kv.ConflictPrefixOf(key), Limit: kv.MaxSpan})
	for _, e := range found.Entries {
		bytes = max(bytes, e.Size)
	}
	return bytes
}

// ResolveConflict resolves a conflict by deleting the conflicting values of key with the given versions. The
// errors are those of Delete. After an error, some of the values may have been deleted.
func (c *Coordinator) ResolveConflict(ctx context.Context, key string, versions []version.Version) error {
	for _, v := range versions {
		_, err := c.Delete(ctx, kv.ConflictKey(key, v), quorum.LevelDefault)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return fmt.Errorf("settle conflict: %w", err)
		}
	}
	return nil
}

// ConflictStats returns this node's statistics on conflicting values.
func (c *Coordinator) ConflictStats() replica.ConflictStats { return c.replica.ConflictStats() }

// WriterName returns the name of the node that coordinated the write with version v, or an empty string
// if the name is no longer known.
func (c *Coordinator) WriterName(v version.Version) string { return c.replica.WriterName(v.Origin) }
