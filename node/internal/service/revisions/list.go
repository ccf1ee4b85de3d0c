package revisions

import (
	"context"
	"errors"
	"slices"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// maxPageReads is the number of bytes after which a page reads no further key.
const maxPageReads = 32 << 20

func formatETag(v version.Version) string { return `"` + v.String() + `"` }

// History returns the revisions of key. If history is off for key, it does not need a majority.
func (s *Recorder) History(ctx context.Context, key string) (client.KeyHistory, error) {
	history := client.KeyHistory{Key: key, Revisions: []client.Revision{}}
	if all, _ := s.rulesFor(replication.LevelDefault); !all.covers(key) {
		return history, nil
	}
	history.Enabled = true
	g, _, err := s.readKey(ctx, key)
	if err == nil {
		history.Revisions, err = s.appendRevisions(ctx, history.Revisions, g)
	}
	return history, err
}

// Revisions lists the revisions of the keys with a prefix, until they number at least limit. after is the cursor of the
// previous page, or "".
func (s *Recorder) Revisions(ctx context.Context, prefix, after string, limit int) (client.RevisionPage, error) {
	page := client.RevisionPage{Revisions: []client.Revision{}}
	if _, err := s.beginPage(ctx, prefix); err != nil {
		return page, err
	}
	var read int64
	for g, err := range s.groups(ctx, prefix, after) {
		if err == nil {
			page.Revisions, err = s.appendRevisions(ctx, page.Revisions, g)
		}
		if err != nil {
			return page, err
		}
		if read += g.size(); len(page.Revisions) >= limit || read >= maxPageReads {
			page.Next = g.last
			break
		}
	}
	return page, nil
}

// beginPage waits for the writes that the members have, and returns the rules for the keys with a prefix.
func (s *Recorder) beginPage(ctx context.Context, prefix string) (rules, error) {
	if err := s.cfg.Coordinator.CatchUp(ctx); err != nil {
		return nil, err
	}
	found := s.localSetting().rules.overlapping(prefix)
	if len(found) == 0 {
		return nil, errkind.Errorf(errkind.ErrNotCovered,
			"History is off for the keys with this prefix. To record future changes, run: snakes history on PREFIX")
	}
	return found, nil
}

// size returns the bytes in the records of g.
func (g group) size() (bytes int64) {
	for _, stored := range g.slots {
		bytes += stored.entries[0].Size
	}
	return bytes
}

// appendRevisions appends the revisions of a key to list, newest first.
func (s *Recorder) appendRevisions(ctx context.Context, list []client.Revision, g group) ([]client.Revision, error) {
	current, _ := s.replica.Store.Lookup(g.key) // zero without a readable record
	start := len(list)
	var before revision
	for _, stored := range g.slots[max(0, len(g.slots)-client.MaxRevisions):] {
		r, err := s.readRevision(ctx, stored.entries[0].Key)
		if errors.Is(err, replication.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		list = append(list, client.Revision{
			Key: r.Key, ETag: formatETag(r.version), Time: r.Time, Author: r.Author, Size: int64(len(r.value)),
			Deleted: r.Deleted, Erased: r.Erased, Gap: !follows(before, r),
			Current: r.version == current.Version || r.Deleted && !isLive(current) && r.version == g.newest(),
		})
		before = r
	}
	slices.Reverse(list[start:])
	return list, nil
}

// Value returns the value that key had in version v. The error wraps replication.ErrNotFound if that is unknown.
func (s *Recorder) Value(ctx context.Context, key string, v version.Version) (replication.Record, error) {
	for _, isFound := range []bool{false, true} {
		record, _, err := s.Get(ctx, revision{Key: key, version: v, isFound: isFound}.name(), replication.LevelQuorum)
		if errors.Is(err, replication.ErrNotFound) {
			continue
		}
		if err != nil {
			return replication.Record{}, err
		}
		r, err := decodeRevision(record)
		if err != nil || r.hasValue() {
			return r.asRecord(), err
		}
		break
	}
	return replication.Record{}, errkind.Errorf(replication.ErrNotFound,
		"The history has no value with this ETag. The revision is a delete, or has been trimmed or erased.")
}

func (r revision) asRecord() replication.Record {
	return replication.Record{Key: r.Key, Version: r.version, ContentType: r.ContentType, Value: r.value}
}
