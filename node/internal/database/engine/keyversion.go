package engine

import (
	"context"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// This file completes the versions that Get and Update return, which are the ETags of HTTP clients. A transaction knows
// only the timestamp of a value. The dot comes from its write-back, so a node assigns one only if it finds none.

// currentRecord returns the value of key as a record. Its version has a placeholder for the dot, and is equal to that
// of the write-back according to version.Version.IsSameWrite.
func currentRecord(tx *Tx, key string) record { return recordOf(tx, key, tx.Get(key)) }

func recordOf(tx *Tx, key string, v *Value) record {
	r := record{Key: key, Deleted: !v.Exists, ContentType: v.ContentType, Value: v.Encode(), Ends: v.Ends}
	it := tx.load(key)
	r.Version = placeholderVersion(it.stamp, it.cause)
	return r
}

func placeholderVersion(stamp int64, cause version.Cause) version.Version {
	if stamp == 0 {
		return version.Version{}
	}
	return version.Version{Timestamp: version.WriteBackAt(stamp, cause), Dot: PlaceholderDot()}
}

// PlaceholderDot returns the dot in the version of a committed value whose write-back is unknown.
func PlaceholderDot() version.Dot { return version.Dot{Origin: 1, Counter: 1} }

// IsPlaceholder reports whether v is the version of a committed value that had no write-back when it was read.
func IsPlaceholder(v version.Version) bool { return v.IsWriteBack() && v.Dot == PlaceholderDot() }

// isComplete reports whether v has the dot of a write-back.
func isComplete(v version.Version) bool { return v.IsWriteBack() && v.Dot != PlaceholderDot() }

// completeVersion returns the version of this node's record of a value, or else the version of read.
func (tx *Tx) completeVersion(read record) version.Version {
	local, _ := tx.cfg.Replica.Store.Lookup(read.Key) // zero without a readable record
	if local.Version.IsSameWrite(read.Version) {
		return local.Version
	}
	if !read.Deleted { // only the lane can wait for a write-through that is in flight
		tx.requireLane()
	}
	return read.Version
}

// findVersion returns the complete version of a value that a transaction has read, or false if the value has no
// write-back. await is that of the transaction, and may be nil.
func (s *storage) findVersion(ctx context.Context, read record, await awaitFunc) (version.Version, bool) {
	if isComplete(read.Version) {
		return read.Version, true
	}
	local, _ := s.cfg.Replica.Store.Lookup(read.Key) // zero without a readable record
	if isLocal := local.Version.IsSameWrite(read.Version); isLocal || read.Deleted {
		return local.Version, isLocal
	}
	if await != nil {
		if written, err := await(); err == nil {
			return version.Version{Timestamp: read.Version.Timestamp, Dot: written.Version.Dot}, true
		}
	}
	// The write-back may have reached only other nodes so far. After an error, the caller continues as without one.
	newest, _, _ := s.cfg.Coordinator.Confirm(ctx, []keyVersion{{Key: read.Key, Version: local.Version}}, 0)
	if len(newest) > 0 && newest[0].Version.IsSameWrite(read.Version) {
		return newest[0].Version, true
	}
	return version.Version{}, false
}

// awaitWritten waits until a value that a transaction has written is a record on as many nodes as l needs. await is
// that of the transaction, and may be nil.
func (s *storage) awaitWritten(ctx context.Context, written record, l level, await awaitFunc) (receipt, error) {
	written.Version.Dot = version.Dot{}
	if await == nil {
		return s.writeBackAlone(ctx, written, l)
	}
	result, err := await()
	isEverywhere := result.Acks == result.N && len(s.cfg.Replica.Members.View().Indexes) == 1
	switch {
	case err == nil && (l.AcceptsMajority() || l == replication.LevelOne || isEverywhere):
		// A value that was replaced in its own round has no record. It shares the dot of its successor, because a
		// node that has seen that dot has a later value.
		result.Version.Timestamp = written.Version.Timestamp
		result.ExpiresAt = written.Ends
		return result, nil
	case err == nil && result.Version.Timestamp == written.Version.Timestamp:
		written.Version = result.Version
	case err != nil && err != errNoWriteThrough && checkTimeLeft(ctx) != nil:
		return result, err
	}
	return s.writeBackAlone(ctx, written, l) // an error may have been caused by another key
}

// writeBackAlone writes a committed value back without the lane. The deadline of ctx must have started before the
// transaction.
func (s *storage) writeBackAlone(ctx context.Context, committed record, l level) (receipt, error) {
	records := []record{committed}
	result, _, err := s.cfg.Coordinator.WriteBack(ctx, records, l) // the lane handles a newer record
	result.Version = records[0].Version
	result.ExpiresAt = committed.Ends
	return result, err
}
