package redisimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/rdb"
)

// Dump is an RDB file that has been validated.
type Dump struct {
	// Keys is the number of keys in each database that has any.
	Keys map[int]int64
	// Omitted describes the data outside of keys, which is not copied.
	Omitted []string
	// Saved is the Unix time at which the server wrote the file, or 0 if it is unknown.
	Saved int64
	// IsAOFBase is set if the file is the start of an append-only file.
	IsAOFBase bool

	file    io.ReaderAt
	starts  map[int]rdb.Position // of the first key of each database
	isShard bool
}

// CheckDump reads a whole RDB file, so that nothing is copied from an invalid one. The file must
// stay open while the Dump is in use.
func CheckDump(ctx context.Context, file io.ReaderAt) (*Dump, error) {
	d := &Dump{Keys: make(map[int]int64), file: file, starts: make(map[int]rdb.Position)}
	in := rdb.NewReader(io.NewSectionReader(file, 0, math.MaxInt64))
	for {
		start := in.Position()
		key, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return nil, err
		}
		if d.Keys[key.Database] == 0 {
			d.starts[key.Database] = start
		}
		d.Keys[key.Database]++
	}
	d.IsAOFBase = in.IsAOFBase
	d.isShard = in.IsShard
	d.Saved = in.Saved
	if count := in.Omitted.Functions; count > 0 {
		d.Omitted = append(d.Omitted, fmt.Sprintf("functions are not copied (libraries: %d)", count))
	}
	if count := in.Omitted.ModuleRecords; count > 0 {
		d.Omitted = append(d.Omitted,
			fmt.Sprintf("module data, such as search indexes, is not copied (records: %d)", count))
	}
	return d, nil
}

// copyTo passes the selected keys of one database to s.
func (d *Dump) copyTo(ctx context.Context, s *sink, database int) error {
	in := rdb.Resume(d.file, d.starts[database])
	for left := d.Keys[database]; left > 0; {
		key, err := in.Next()
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		if key.Database != database {
			continue
		}
		left--
		if !s.config.Patterns.Match(key.Name) {
			continue
		}
		r := &record{name: key.Name, kind: key.Type, expires: key.Expires}
		if !r.expires.IsZero() && r.expires.Before(time.Now()) {
			err = outcome{result: resultExpired}
		} else if err = s.checkKey(r); err == nil {
			err = s.copyValue(ctx, r, readDumped(in, r))
		}
		if err := s.tally.settle(r, err); err != nil {
			return err
		}
	}
	return nil
}

// readDumped returns the reader of the current value of in.
func readDumped(in *rdb.Reader, r *record) valueReader {
	return func(add func(member) error) (rejected error) {
		before := in.Omitted
		err := in.ReadValue(func(m member) error {
			if rejected == nil {
				rejected = add(m)
			}
			if _, isOutcome := errors.AsType[outcome](rejected); isOutcome {
				return nil // the next key starts after the rest of this value
			}
			return rejected
		})
		r.hasFieldTTLs = in.Omitted.FieldTTLs > before.FieldTTLs
		r.lostPending += in.Omitted.ReleasedEntries - before.ReleasedEntries
		r.lastID = in.LastID
		if r.isStream() && in.EntriesAdded != "" {
			r.setCounters(in.EntriesAdded, in.MaxDeletedID)
		}
		return cmp.Or(err, rejected)
	}
}
