package journal

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// DamageError describes corruption that made replay skip entries. It wraps ErrDamaged.
type DamageError struct {
	Segment uint64
	// Offset is where in the segment the damage begins.
	Offset int64
	// What describes the damage in words.
	What string
}

// Error implements error.
func (e *DamageError) Error() string {
	return fmt.Sprintf("%v: segment %d from byte %d: %s", ErrDamaged, e.Segment, e.Offset, e.What)
}

// Unwrap makes every DamageError an ErrDamaged.
func (e *DamageError) Unwrap() error { return ErrDamaged }

// Replay is called with each entry in order. Where entries were lost, it is called with a
// *DamageError and no payload. If it returns an error, Open returns that error. The payload is
// valid until Replay returns.
type Replay func(at Position, payload []byte, damage error) error

// Open opens the journal in a directory and replays its segments, beginning with the given one, or
// with the oldest one if from is 0. It keeps older segments until Remove removes them. New entries
// go into the given segment or a later one. Open creates that segment if the directory is empty.
//
// Until Open has returned, a power cut may lose entries that replay already got. Open takes no disk
// space if the given segment or a later one has space left.
func Open(cfg Config, from uint64, replay Replay) (*Journal, error) {
	j := &Journal{
		dir:           cfg.Directory,
		segmentBytes:  cmp.Or(cfg.SegmentBytes, defaultSegmentBytes),
		reservedBytes: cmp.Or(cfg.ReservedBytes, defaultReservedBytes),
		maxSpares:     cmp.Or(cfg.Spares, 1),
		isTemporary:   cfg.IsTemporary,
		isOutdated:    cfg.IsOutdated,
		onSync:        cfg.OnSync,
		retryLeft:     cmp.Or(cfg.RetryTimeout, defaultRetryTimeout),
		leader:        make(chan struct{}, 1),
		segments:      make(map[uint64]*segment),
		oldest:        from,
	}
	if j.isTemporary == nil {
		j.isTemporary = func(error) bool { return false }
	}
	if j.isOutdated == nil {
		j.isOutdated = func(string) bool { return false }
	}
	if j.onSync == nil {
		j.onSync = func(time.Duration) {}
	}
	if cfg.OnProgress == nil {
		cfg.OnProgress = func(int, int) error { return nil }
	}
	numbers, err := j.listSegments()
	if from == 0 {
		from = 1
		if len(numbers) > 0 {
			from = numbers[0]
		}
		j.oldest = from
	}
	if err == nil {
		err = j.dir.SyncNames() // a process that was killed may not have done so
	}
	if err == nil {
		err = j.replaySegments(numbers, from, replay, cfg.OnProgress)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open journal: %w", err), j.closeFiles())
	}
	j.used.Store(j.end)
	return j, nil
}

// listSegments returns the numbers of all segments in order, and removes the spares.
func (j *Journal) listSegments() ([]uint64, error) {
	names, err := j.dir.List()
	if err != nil {
		return nil, err
	}
	var numbers []uint64
	for _, file := range names {
		if strings.HasPrefix(file, spareName) {
			if err := j.dir.Remove(file); err != nil { // a spare may be half written
				return nil, err
			}
		} else if number, err := strconv.ParseUint(file, 16, 64); err == nil && segmentName(number) == file {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}
