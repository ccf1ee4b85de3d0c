package disk

import "github.com/protocol7/snakes/replication/version"

// Aliases that keep programs written for earlier releases compiling.
type (
	// Aside is the former name of [ArchiveOptions].
	Aside = ArchiveOptions
	// Relic is the former name of [Archive].
	Relic = Archive
)

// SetAside is the former name of [Store.Archive].
func (s *Store) SetAside(o ArchiveOptions) (path string, err error) { return s.Archive(o) }

// Asides is the former name of [Store.Archives].
func (s *Store) Asides() ([]Archive, error) { return s.Archives() }

// Spare is the former name of [Store.RefuseConflicts].
func (s *Store) Spare(isConflict func(loser, winner version.Version) bool) {
	s.RefuseConflicts(isConflict)
}
