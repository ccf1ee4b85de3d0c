package revisions

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/replication"
)

// deleteWidth is the number of keys that a delete by prefix records concurrently. Each may hold a value.
const deleteWidth = 32

// DeletePrefix implements access.Backend. It fails if a batch with history does, even after other batches have
// succeeded. Otherwise the client would continue, and never learn that deletes are missing from the history.
func (s *Recorder) DeletePrefix(
	ctx context.Context, d replication.PrefixDeletion,
) (replication.PrefixDeleted, replication.Receipt, error) {
	var failure error
	d.AroundBatch = func(ctx context.Context, tombstones []replication.Record, write func() error) error {
		all, _ := s.rulesFor(replication.LevelDefault)
		var covered []replication.Record
		for _, t := range tombstones {
			if all.covers(t.Key) {
				covered = append(covered, t)
			}
		}
		if covered == nil {
			return write()
		}
		failure = s.recordBatch(ctx, covered, d.Author, write)
		return failure
	}
	done, receipt, err := s.Backend.DeletePrefix(ctx, d)
	if err == nil {
		err = failure
	}
	return done, receipt, err
}

// recordBatch takes the three steps of a recorded write for many keys. write stores their tombstones.
func (s *Recorder) recordBatch(
	ctx context.Context, tombstones []replication.Record, author string, write func() error,
) error {
	found := make([]predecessor, len(tombstones))
	err := forEach(tombstones, func(i int, t replication.Record) error {
		step, err := replication.NextStep(ctx)
		if err == nil {
			found[i], err = s.preserve(step, t.Key, replication.LevelDefault, true)
		}
		return err
	})
	if err != nil {
		return err
	}
	now := s.now() // the versions of these tombstones have the times of their values
	err = write()
	for i, t := range tombstones {
		if found[i].isLost {
			s.NoteUnrecordedDelete(t.Key)
		}
	}
	if err != nil {
		return err
	}
	return forEach(tombstones, func(i int, t replication.Record) error {
		if found[i].isIgnored || found[i].link.Version.Compare(t.Version) > 0 { // a newer write has survived
			return nil
		}
		r := revision{Key: t.Key, Time: now, Author: author, Deleted: true, Replaced: found[i].link, version: t.Version}
		return s.record(r, replication.LevelDefault)
	})
}

// forEach calls do for up to deleteWidth records at a time, and returns the first error. It then skips the rest.
func forEach(records []replication.Record, do func(int, replication.Record) error) error {
	running, ctx := errgroup.WithContext(context.Background())
	running.SetLimit(deleteWidth)
	for i := 0; i < len(records) && ctx.Err() == nil; i++ {
		running.Go(func() error { return do(i, records[i]) })
	}
	return running.Wait()
}
