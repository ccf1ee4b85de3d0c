package kv

import (
	"fmt"
	"iter"

	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// Store keeps one record per key and the set of dots that this node has seen, durably. Package
// storetest has the suite that every Store must pass, and a Store in memory.
//
// Only durable data can be read from a Store: a record, a version or a dot is visible once it would
// survive a power cut, not before. All methods are safe for concurrent use.
type Store interface {
	// Apply stores each record unless the key's current version is as new or newer, marks its
	// dot as seen either way, and returns one outcome per record, in order. When it returns,
	// all that the outcomes say is durable. It waits for the disk and keeps no reference to
	// the records' bytes. Keys must be valid and versions not zero.
	//
	// The version of a key never goes down (invariant I1).
	//
	// A record below a promise for its key is rejected, unless it is the current one, damaged or not.
	// Its dot is marked only if a newer record is there.
	Apply(records []Record) []Outcome

	// Adopt is Apply for a record that a majority has. It ignores promises: a coordinator that got
	// one since has heard of the record from that majority.
	Adopt(r Record) Outcome

	// RefuseConflicts has Apply and Adopt call isConflict before the older one of two records of a key
	// is lost, if that is a value, or a tombstone that loses to a value. It may be the current record,
	// or the applied one if its dot is not seen yet. If isConflict returns true, nothing changes for
	// the applied record, and its Outcome has a *ConflictError. isConflict must not call the store.
	// RefuseConflicts is called once, before the first Apply.
	RefuseConflicts(isConflict func(loser, winner version.Version) bool)

	// Promise promises that Apply accepts no record of key below b, as an acceptor of Paxos does. It
	// returns the metadata of the current record, zero if there is none. When it returns nil, the
	// promise is durable. It stays when records are applied, and holds for at least FenceTime.
	//
	// A *FencedError: the current record or another promise is not below b. ErrDamaged: the record is
	// damaged. Other errors as in Outcome. After an error of the disk the promise may have been made
	// all the same.
	//
	// In all these comparisons, a ballot stands for the range of versions from b.Floor() to b.
	Promise(key string, b version.Version) (Meta, error)

	// Lookup returns the metadata of the key's current record, tombstones included.
	// ErrNotFound: there is none. ErrDamaged: it is there but known to be damaged.
	Lookup(key string) (Meta, error)

	// Get returns the key's current record, tombstones included, with its checksum verified
	// when it was read from the disk. The value is shared and must not be changed.
	// ErrNotFound and ErrDamaged as for Lookup.
	Get(key string) (Record, error)

	// Cached is Get, but does not wait for the disk: cached is false if the answer is not in memory,
	// and then nothing else is set.
	Cached(key string) (record Record, cached bool, err error)

	// Seen returns a copy of the set of dots that were applied or discarded here.
	Seen() *seen.Set

	// SeenHash returns Seen().Hash() without copying.
	SeenHash() uint64

	// Unite marks all dots of s as seen, durably when it returns nil. It is for a complete pull: for
	// each dot of s, this node has its record or a newer one of the same key. s is not changed or
	// kept. Errors as in Outcome.
	Unite(s *seen.Set) error

	// Lacking returns the keys, ascending, of the current records with dots that are not in theirs,
	// tombstones included. complete is false if some are unknown because of damaged records. The cost
	// is in proportion to the result, not to the number of keys.
	Lacking(theirs *seen.Set) (keys []string, complete bool)

	// Digest returns a number that is equal on two nodes if they have the same live keys at
	// the same versions, and differs otherwise, except with a probability of 2^-64. It does not go
	// through the keys.
	Digest() uint64

	// Damaged returns how many records are damaged, and yields their keys and metadata, in no order. A
	// key that is not known is empty. To count costs nothing, the rest is in proportion to what is
	// yielded.
	Damaged() (count int, records iter.Seq2[string, Meta])

	// Tombstones yields keys and versions of the tombstones, ascending by key, as they are when
	// it begins. That includes damaged records that are known to be tombstones. The cost is in
	// proportion to what is yielded. The consumer may be slow and may call the store.
	Tombstones() iter.Seq2[string, version.Version]

	// Ending yields the live records that expire at or before by (see Record.Ends), the soonest
	// first, as of some time during the call. Damaged ones are left out. The cost is in proportion to
	// what is yielded. The consumer may be slow and may call the store.
	Ending(by int64) iter.Seq2[string, Meta]

	// TombstoneCount returns how many Tombstones yields, without going through the keys.
	TombstoneCount() int

	// Drop removes the record of key, damaged or not, if it is a tombstone at exactly version v
	// whose dot is seen, and reports whether it did. The dot stays seen. After that, an older record
	// of key would be accepted, so the caller must know that none can arrive. Drop need not be
	// durable: a crash may bring the tombstone back, and nothing else. Errors as in Outcome; the
	// tombstone may be gone after a restart then.
	Drop(key string, v version.Version) (bool, error)

	// Len returns the number of live keys, without tombstones and the store's own keys.
	Len() int

	// Scan yields the keys above after with their metadata, ascending, tombstones included and damaged
	// records left out, as of some time during the scan. The consumer may be slow and may call the
	// store.
	Scan(after string) iter.Seq2[string, Meta]

	// Range returns the entries of span, tombstones included, and damaged records with what is known
	// of them. ErrDamaged: there are damaged records of which not even the keys are known. The cost is
	// in proportion to the result, not to the number of keys. The caller owns the slice.
	Range(span Span) (Stretch, error)

	// Writable returns nil, or why the store accepts no writes: an error that wraps
	// ErrReadOnly, ErrDiskHangs or ErrDiskFull.
	Writable() error
}

// Outcome is the result of Store.Apply for one record.
type Outcome struct {
	// Current is the key's current record after this one of the batch was applied: the record itself
	// if it was stored, now or before, or a newer one if it was superseded.
	Current Meta
	// Err is nil, or why the record was not stored and its dot not marked: ErrReadOnly, ErrDiskFull,
	// ErrBadKey, or another error of the disk. Current is then meaningless. After an ErrReadOnly a
	// restart may show that the record was stored after all.
	//
	// A *ConflictError: see Store.RefuseConflicts.
	//
	// A *FencedError: the record is below a promise. If a newer record is there, Current is that
	// record, and the dot was marked. Else Current is zero.
	Err error
	// Twice: the record may have arrived twice, and this is the outcome of the second time, which says
	// nothing of the first. Only Peers set it.
	Twice bool
}

// Accepted returns the replica's current record from the outcomes of applying one record. The error
// is that of the outcome, or wraps ErrNonsense.
func Accepted(outcomes []Outcome, record Record) (Meta, error) {
	if len(outcomes) != 1 {
		return Meta{}, fmt.Errorf("%w: %d outcomes for one record", ErrNonsense, len(outcomes))
	}
	current, err := outcomes[0].Current, outcomes[0].Err
	if err == nil && current.Version.Compare(record.Version) < 0 {
		return Meta{}, fmt.Errorf("%w: has %v after it was given %v", ErrNonsense, current.Version, record.Version)
	}
	return current, err
}
