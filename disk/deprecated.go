package disk

import (
	"iter"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// The names in this file keep programs that were written for earlier releases compiling.

// Aside is the former name of [ArchiveOptions].
//
// Deprecated: Use [ArchiveOptions].
type Aside = ArchiveOptions

// Relic is the former name of [Archive].
//
// Deprecated: Use [Archive].
type Relic = Archive

// Room is the former name of [Space].
//
// Deprecated: Use [Space].
type Room = Space

// Opening is the former name of [OpenProgress].
//
// Deprecated: Use [OpenProgress].
type Opening = OpenProgress

// ErrForeign is the former name of [ErrNotDataDirectory].
//
// Deprecated: Use [ErrNotDataDirectory].
var ErrForeign = ErrNotDataDirectory

// RoomAt is the former name of [SpaceAt].
//
// Deprecated: Use [SpaceAt].
func RoomAt(dir string) (Space, error) { return SpaceAt(dir) }

// SetAside is the former name of [Store.Archive].
//
// Deprecated: Use [Store.Archive].
func (s *Store) SetAside(o ArchiveOptions) (path string, err error) { return s.Archive(o) }

// Asides is the former name of [Store.Archives].
//
// Deprecated: Use [Store.Archives].
func (s *Store) Asides() ([]Archive, error) { return s.Archives() }

// Settle is the former name of [Store.MarkMerged].
//
// Deprecated: Use [Store.MarkMerged].
func (s *Store) Settle(path string) error { return s.MarkMerged(path) }

// Begin is the former name of [Store.RegisterOrigin].
//
// Deprecated: Use [Store.RegisterOrigin].
func (s *Store) Begin(origin uint64) (floor version.Timestamp, err error) {
	return s.RegisterOrigin(origin)
}

// Look is the former name of [Store.CheckDisk].
//
// Deprecated: Use [Store.CheckDisk].
func (s *Store) Look() { s.CheckDisk() }

// Written is the former name of [Store.BytesWritten].
//
// Deprecated: Use [Store.BytesWritten].
func (s *Store) Written() int64 { return s.BytesWritten() }

// Fence is the former name of [Store.Promise].
//
// Deprecated: Use [Store.Promise].
func (s *Store) Fence(key string, b version.Version) (replication.Meta, error) {
	return s.Promise(key, b)
}

// Spare is the former name of [Store.RefuseConflicts].
//
// Deprecated: Use [Store.RefuseConflicts].
func (s *Store) Spare(isConflict func(loser, winner version.Version) bool) {
	s.RefuseConflicts(isConflict)
}

// Ending is the former name of [Store.ScanExpiring].
//
// Deprecated: Use [Store.ScanExpiring].
func (s *Store) Ending(by int64) iter.Seq2[string, replication.Meta] { return s.ScanExpiring(by) }
