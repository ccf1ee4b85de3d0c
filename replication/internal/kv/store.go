package kv

import (
	"fmt"
	"iter"

	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// Store durably stores one record per key and the set of dots that this node has seen. Package
// test/support/storesuite has the conformance tests that every Store must pass.
//
// Reads return only durable data: a record, version or dot becomes visible only once it would
// survive a power failure. All methods are safe for concurrent use.
type Store interface {
	// Apply stores each record unless the key already has the same or a newer version, and marks
	// its dot as seen in either case. It returns one outcome per record, in order, and blocks until
	// all outcomes are durable. It does not retain the records' bytes. Keys must be valid, and
	// versions must not be zero.
	//
	// The version of a key never decreases (invariant I1).
	//
	// A record below a promise for its key is rejected unless it is the current record, whether
	// intact or corrupt. The dot of a rejected record is marked only if a newer record exists.
	// Write-backs ignore promises, see version.Timestamp.IsWriteBack.
	Apply(records []Record) []Outcome

	// Adopt is like Apply, but for a record that a majority has stored. It ignores promises,
	// because any coordinator that has since obtained a promise learned of the record from that
	// majority.
	Adopt(r Record) Outcome

	// RefuseConflicts makes Apply and Adopt call isConflict before they discard the older of two
	// records of a key, if that record is a value or is a tombstone that loses to a value. The
	// older record is either the current record or, if its dot has not been seen yet, the record
	// being applied. If isConflict returns true, the record is not applied and its Outcome has a
	// *ConflictError. isConflict must not call the store. RefuseConflicts must be called at most
	// once, before the first Apply.
	RefuseConflicts(isConflict func(loser, winner version.Version) bool)

	// PromiseAll makes a promise for each request, in order, like a Paxos acceptor: Apply accepts
	// no record of the key below the request's ballot. Each outcome has the metadata of the current
	// record, or zero if there is none. If its error is nil, the promise is durable. It survives
	// applied records and holds for at least FenceTime. A store may promise more than it was asked
	// for: after a crash, it may reject all records and ballots up to slightly above its highest
	// promise, whatever their keys.
	//
	// A promise for the head of a database never expires. Otherwise an uncommitted head with
	// a high version could replace later commits, whose write-backs would stay.
	//
	// The error is a *FencedError if the current record or another promise is not below the ballot,
	// and ErrDamaged if the record is corrupt. Other errors are the same as for Apply. After a disk
	// error, the promise may still have been made.
	//
	// In all these comparisons, a ballot b represents the range of versions from b.Floor() to b.
	PromiseAll(requests []PromiseRequest) []Outcome

	// Lookup returns the metadata of the key's current record, which may be a tombstone. The error
	// is ErrNotFound if there is no record, and ErrDamaged if the record is known to be corrupt.
	Lookup(key string) (Meta, error)

	// Get returns the key's current record, which may be a tombstone. The checksum is verified when
	// the record is read from disk. The value is shared and must not be modified. ErrNotFound and
	// ErrDamaged have the same meanings as for Lookup.
	Get(key string) (Record, error)

	// Cached is like Get, but never waits for the disk. If the result is not in memory, cached is
	// false and the other results are zero.
	Cached(key string) (record Record, cached bool, err error)

	// Seen returns a copy of the set of dots that were applied or discarded here.
	Seen() *seen.Set

	// SeenHash returns Seen().Hash() without copying.
	SeenHash() uint64

	// Unite durably marks all dots of s as seen. It is called after a complete pull, when this node
	// has each dot's record or a newer record of the same key. It neither modifies nor retains s.
	// Errors are the same as in Outcome.
	Unite(s *seen.Set) error

	// Lacking returns, in ascending order, the keys whose current record or tombstone has a dot
	// that is not in theirs. complete is false if some keys are unknown because of corrupt records.
	// The cost is proportional to the size of the result, not to the number of keys.
	Lacking(theirs *seen.Set) (keys []string, complete bool)

	// Digest returns a checksum that is equal on two nodes if they have the same versions of the
	// same live keys. Otherwise it differs, except with a probability of 2^-64. It does not scan
	// the keys.
	Digest() uint64

	// Damaged returns the number of corrupt records and yields their keys and metadata in no
	// particular order. An unknown key is yielded as empty. Counting is free, and the cost of
	// iterating is proportional to the number of records yielded.
	Damaged() (count int, records iter.Seq2[string, Meta])

	// Tombstones yields the keys and versions of the tombstones that exist when the iteration
	// starts, in ascending key order. It includes corrupt records that are known to be tombstones.
	// The cost is proportional to the number of records yielded. The loop body may block or call
	// the store.
	Tombstones() iter.Seq2[string, version.Version]

	// ScanExpiring yields the live records that expire at or before by (see Record.Ends), earliest first,
	// as of some time during the call. It skips corrupt records. The cost is proportional to the
	// number of records yielded. The loop body may block or call the store.
	ScanExpiring(by int64) iter.Seq2[string, Meta]

	// TombstoneCount returns the number of tombstones without scanning the keys.
	TombstoneCount() int

	// Drop removes the record of key if it is a tombstone, intact or corrupt, with exactly version
	// v and a seen dot. It reports whether it removed the record. The dot stays seen. Afterwards
	// the store would accept an older record of key, so the caller must know that none can arrive.
	// Drop need not be durable: a crash may restore the tombstone, but nothing else. Errors are the
	// same as in Outcome. After an error, the tombstone may still be gone after a restart.
	Drop(key string, v version.Version) (bool, error)

	// Len returns the number of live keys, excluding tombstones and internal keys.
	Len() int

	// Scan yields the keys that sort after after, with their metadata, in ascending order and as of
	// some time during the scan. It includes tombstones and skips corrupt records. The loop body
	// may block or call the store.
	Scan(after string) iter.Seq2[string, Meta]

	// Range returns the entries in span, including tombstones and the known metadata of corrupt
	// records. The error is ErrDamaged if there are corrupt records whose keys are unknown. The
	// cost is proportional to the size of the result, not to the number of keys. The caller owns
	// the slice.
	Range(span Span) (RangeResult, error)

	// Writable returns nil if the store accepts writes, and otherwise an error that wraps
	// ErrReadOnly, ErrDiskHangs or ErrDiskFull.
	Writable() error
}

// Outcome is the result of Store.Apply for one record.
type Outcome struct {
	// Current is the key's current record after this record of the batch was applied. It is the
	// record itself if it was stored, now or earlier, or a newer record if it was superseded.
	Current Meta
	// Err is nil, or the reason why the record was not stored and its dot not marked: ErrReadOnly,
	// ErrDiskFull, ErrBadKey or another disk error. Current is then meaningless. After ErrReadOnly,
	// a restart may reveal that the record was stored after all.
	//
	// For a *ConflictError, see Store.RefuseConflicts.
	//
	// A *FencedError means that the record is below a promise. If a newer record exists, Current is
	// that record and the dot was marked. Otherwise Current is zero.
	Err error
	// Twice reports that the record may have been delivered twice. The outcome then describes the
	// second delivery and implies nothing about the first. Only Peers sets it.
	Twice bool
}

// Accepted returns the replica's current record from the outcomes of applying one record. The error
// is that of the outcome, or wraps ErrInvalidResponse.
func Accepted(outcomes []Outcome, record Record) (Meta, error) {
	if len(outcomes) != 1 {
		return Meta{}, fmt.Errorf("%w: %d outcomes for one record", ErrInvalidResponse, len(outcomes))
	}
	current := outcomes[0].Current
	err := outcomes[0].Err
	if err == nil && current.Version.Compare(record.Version) < 0 {
		return Meta{}, fmt.Errorf("%w: the node has %v after it was sent %v",
			ErrInvalidResponse, current.Version, record.Version)
	}
	return current, err
}
