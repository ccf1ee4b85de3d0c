package redisimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/protocol7/snakes/cmd/snakes/internal/rdb"
)

// Dump is an RDB file that has been validated.
type Dump struct {
	// Keys is the number of keys in each database that has any.
	Keys map[int]int64
	// Notes describe data in the file that is not copied, apart from individual keys.
	Notes []string

	file io.ReadSeeker
}

// CheckDump reads a whole RDB file, so that nothing is copied from an invalid one. The file must
// stay open while the Dump is in use.
func CheckDump(ctx context.Context, file io.ReadSeeker) (*Dump, error) {
	d := &Dump{Keys: make(map[int]int64), file: file}
	omitted, err := d.walk(ctx, func(_ *rdb.Reader, key rdb.Key) error {
		d.Keys[key.Database]++
		return nil
	})
	if errors.Is(err, rdb.ErrUnsupported) {
		err = fmt.Errorf("%w; load it into a temporary Redis or Valkey server of the release that wrote it, as in "+
			"'redis-server --port 6380 --dir DIRECTORY --dbfilename FILE', "+
			"and run 'snakes import redis://localhost:6380/0' for each database", err)
	}
	if err != nil {
		return nil, err
	}
	addNote := func(count int, format string) {
		if count > 0 {
			d.Notes = append(d.Notes, fmt.Sprintf(format, count))
		}
	}
	addNote(omitted.FieldTTLs, fieldTTLNote)
	addNote(omitted.ReleasedEntries, "pending entries without a consumer, after XNACK, are not copied (entries: %d)")
	addNote(omitted.Functions, "functions are not copied (libraries: %d)")
	addNote(omitted.ModuleRecords, "module data, such as search indexes, is not copied (records: %d)")
	return d, nil
}

// walk calls visit for each key in the file.
func (d *Dump) walk(ctx context.Context, visit func(*rdb.Reader, rdb.Key) error) (rdb.Omitted, error) {
	_, err := d.file.Seek(0, io.SeekStart)
	in := rdb.NewReader(d.file)
	for err == nil {
		var key rdb.Key
		key, err = in.Next()
		if errors.Is(err, io.EOF) {
			return in.Omitted, nil
		}
		if err = cmp.Or(err, context.Cause(ctx)); err == nil {
			err = visit(in, key)
		}
	}
	return rdb.Omitted{}, err
}

// copyTo passes the keys of one database to s.
func (d *Dump) copyTo(ctx context.Context, s *sink, database int) error {
	_, err := d.walk(ctx, func(in *rdb.Reader, key rdb.Key) error {
		if key.Database != database {
			return nil
		}
		r := &record{name: key.Name, kind: key.Type, expires: key.Expires}
		_, err := remainingTTL(r)
		if err = cmp.Or(err, s.checkKey(r)); err == nil {
			err = s.copyValue(ctx, r, readDumped(in, r))
		}
		return s.tally.settle(r, err)
	})
	return err
}

// readDumped returns the reader of the current value of in.
func readDumped(in *rdb.Reader, r *record) valueReader {
	return func(add func(member) error) (rejected error) {
		err := in.ReadValue(func(m member) error {
			if rejected == nil {
				rejected = add(m)
			}
			if _, isOutcome := errors.AsType[outcome](rejected); isOutcome {
				return nil // the next key starts after the rest of this value
			}
			return rejected
		})
		r.lastID = in.LastID
		if r.isStream() && in.EntriesAdded != "" {
			r.setCounters(in.EntriesAdded, in.MaxDeletedID)
		}
		return cmp.Or(err, rejected)
	}
}
