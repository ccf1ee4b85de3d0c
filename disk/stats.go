package disk

import (
	"errors"
	"time"

	"github.com/protocol7/snakes/replication"
)

// Stats describes the state of a Store. Counters start at Open. Some field names differ from the
// terms in the package documentation: Unfiled means dirty, Held means journal-only, and Latched
// means failed.
type Stats struct {
	// JournalBytes is the total size of the journal, and JournalSegments is its number of segments.
	JournalBytes    int64
	JournalSegments int
	// Unfiled is the number of dirty records, which are in the journal but not yet in their files.
	// It includes removals. UnfiledBytes is the total size of their values.
	Unfiled      int
	UnfiledBytes int64
	// Held is the number of dirty records that are journal-only, because their files cannot be
	// written although the disk works. HeldCause is the most common reason.
	Held      int
	HeldCause string
	// Checkpoints is the number of completed checkpoints. LastCheckpoint is the time of the latest
	// checkpoint, or zero if there was none.
	Checkpoints    uint64
	LastCheckpoint time.Time
	// Latched reports that the disk has failed and the store is read-only until restart. Full
	// reports that there was no space for the last value. Hangs reports that the disk has been
	// unresponsive for several seconds.
	Latched, Full, Hangs bool
	// NoRoom counts the operations that failed for lack of disk space.
	NoRoom uint64
	// Lost is the time at which the most recent [Loss] was detected. It is zero if there was no
	// loss or an operator has accepted it.
	Lost time.Time
	// Damaged is the number of records that are currently unreadable. DamageCause is their most
	// common disk error that may be temporary, or empty if there is none.
	Damaged     int
	DamageCause string
	// DamageFound counts the corrupt records detected, including those detected by Open.
	// DamageMended counts those that have since been replaced from the journal, by another node or
	// by a newer record.
	DamageFound, DamageMended uint64
}

// Stats returns the state of the store. It does no I/O, and its cost does not depend on the number
// of keys.
func (s *Store) Stats() Stats {
	stats := Stats{
		JournalBytes: s.journal.Size(), JournalSegments: s.journal.Count(),
		Checkpoints: s.checkpointCount.Load(), NoRoom: s.volume.TimesFull(),
	}
	if at := s.checkpointedAt.Load(); at != 0 {
		stats.LastCheckpoint = time.Unix(0, at)
	}
	stats.Unfiled, stats.UnfiledBytes = s.dirty.totals()
	stats.Held, stats.HeldCause = s.dirty.failureStats()
	err := s.volume.Writable()
	stats.Latched = errors.Is(err, replication.ErrReadOnly)
	stats.Full = errors.Is(err, replication.ErrDiskFull)
	stats.Hangs = !stats.Latched && s.hangError() != nil
	stats.Damaged, stats.DamageFound, stats.DamageMended = s.index.DamageStats()
	if loss := s.Loss(); !loss.Accepted {
		stats.Lost = loss.At
	}
	unread, cause := s.readFailures.totals()
	stats.Damaged += unread
	stats.DamageCause = cause
	return stats
}

// Space returns the disk space available for values on the volume of the data directory. It
// excludes the reserved headroom, so the free space is zero when values are rejected. The result
// dates from the last CheckDisk or, if CheckDisk was never called, is queried with SpaceAt. It is
// the zero Space if the space is unknown.
func (s *Store) Space() Space {
	var space Space
	if last := s.space.Load(); last != nil {
		space = *last
	} else {
		space = s.freeSpace.current(maxSpaceAge)
	}
	bytes, files := s.headroom()
	space.Free -= min(space.Free, bytes)
	space.FreeFiles -= min(space.FreeFiles, files)
	return space
}
