package disk

import (
	"errors"
	"fmt"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/disk/journal"
	"github.com/protocol7/snakes/replication"
)

// Lookup implements replication.Store. It does no I/O.
func (s *Store) Lookup(key string) (replication.Meta, error) {
	s.operations.Add(1)
	e, found := s.index.Find(key)
	switch {
	case !found:
		return replication.Meta{}, replication.ErrNotFound
	case e.Damaged:
		return replication.Meta{}, replication.ErrDamaged
	}
	return e.Meta, nil
}

// Get implements replication.Store. It reads from the dirty set, the cache or the key's file. It
// reads the file even if the record is marked as corrupt.
//
// If the file is unreadable or has unexpected content and the journal still has the record, Get
// returns the record from the journal and schedules the file to be rewritten. Otherwise the read
// fails and is retried in the background. If the machine has run out of file descriptors, Get
// returns that error and does not change the state of the key.
func (s *Store) Get(key string) (replication.Record, error) {
	if err := s.beginOperation(); err != nil {
		return replication.Record{}, err
	}
	defer s.endOperation()
	return s.getRecord(key, &s.cache)
}

// Cached implements replication.Store. It reads only the index, the dirty set and the cache.
func (s *Store) Cached(key string) (record replication.Record, cached bool, err error) {
	want, err := s.Lookup(key)
	if err != nil {
		return replication.Record{}, !errors.Is(err, replication.ErrDamaged), err
	}
	record, cached = s.findInMemory(key, want, &s.cache)
	return record, cached, nil
}

// findInMemory returns the record of key, which the index describes as want, if no file is needed
// for that. Only c is used as a cache.
func (s *Store) findInMemory(key string, want replication.Meta, c *cache) (r replication.Record, found bool) {
	if want.Deleted { // a tombstone has nothing else
		return replication.Record{Key: key, Version: want.Version, Deleted: true}, true
	}
	if u := s.dirty.get(key); u != nil && u.Version == want.Version && u.value != nil {
		return u.toRecord(key), true
	}
	return c.get(key, want)
}

// getRecord is Get for callers that have called beginOperation. c is the cache of the store, or an
// empty one that stores nothing.
func (s *Store) getRecord(key string, c *cache) (replication.Record, error) {
	r, err := s.readRecord(key, c)
	if !errors.Is(err, errReadFailed) {
		return r, err
	}
	// Either a concurrent write replaced the file, or the file is damaged. Locking the key excludes
	// new writes. A flush can still change the file, but only if the key is dirty.
	lock := s.keyLocks.lock(key)
	defer lock.unlock()
	r, err = s.readRecord(key, c)
	if !errors.Is(err, errReadFailed) {
		return r, err
	}
	e, _ := s.index.Find(key)
	if e.Meta.Deleted { // marked as damaged in data format 1, where tombstones had files
		return replication.Record{}, replication.ErrDamaged
	}
	if r, found := s.readFromJournal(e); found {
		s.index.CountRepaired()
		if e.Damaged {
			e.Damaged = false
			s.index.Set(e)
		}
		s.readFailures.remove(key)
		s.logger.Warn("restoring corrupt record file from the journal", "key", key, "file", keyPath(key), "error", err)
		return r, nil
	}
	if r, damaged := s.retryDamaged(e); damaged == nil {
		return r, nil
	} else if e.Damaged {
		err = damaged
	}
	if volume.IsBusy(err) {
		return replication.Record{}, fmt.Errorf("read record: %w", err)
	}
	return replication.Record{}, s.handleReadFailure(e, err)
}

var (
	// errReadFailed is wrapped by all errors of reading a record.
	errReadFailed = errors.New("record was not read")
	// errMismatch is wrapped by errors about a file with another record than the index has.
	errMismatch = errors.New("record does not match the index")
)

func (s *Store) readRecord(key string, c *cache) (replication.Record, error) {
	want, err := s.Lookup(key)
	if errors.Is(err, replication.ErrDamaged) {
		return replication.Record{}, fmt.Errorf("%w: %w", errReadFailed, err)
	}
	if err != nil {
		return replication.Record{}, err
	}
	if r, found := s.findInMemory(key, want, c); found {
		return r, nil
	}
	var content []byte
	if u := s.dirtyRecord(key); u != nil && u.Version == want.Version {
		content, err = s.readContent(key, u)
	} else {
		content, err = s.fileReads.measure(func() ([]byte, error) { return s.volume.FS.ReadFile(keyPath(key)) })
	}
	if volume.IsBusy(err) {
		return replication.Record{}, fmt.Errorf("read record: %w", err)
	}
	var r replication.Record
	if err == nil {
		r, err = parseExpected(content, key, want)
	}
	if err != nil {
		return replication.Record{}, fmt.Errorf("%w: %w", errReadFailed, err)
	}
	s.readFailures.remove(key)
	c.put(r)
	return r, nil
}

// parseExpected parses the content of a file that should have a certain record.
func parseExpected(content []byte, key string, want replication.Meta) (replication.Record, error) {
	r, err := parseRecord(content)
	if err != nil {
		return replication.Record{}, err
	}
	if r.Key != key || r.Meta() != want {
		return replication.Record{}, fmt.Errorf("%w: file holds another record, at %v", errMismatch, r.Version)
	}
	return r, nil
}

// readFromJournal returns the record of e if the journal still has it, and schedules its file to be
// rewritten. The key is locked.
func (s *Store) readFromJournal(e index.Entry) (replication.Record, bool) {
	if e.At == (journal.Position{}) {
		return replication.Record{}, false
	}
	content, err := s.readJournal(e.Key, e.Meta, e.At)
	if err != nil {
		return replication.Record{}, false
	}
	r, err := parseExpected(content, e.Key, e.Meta)
	if err != nil {
		return replication.Record{}, false
	}
	// Keep the value in memory, because a running checkpoint may be about to remove the segment.
	s.dirty.put(e.Key, &dirtyRecord{
		Meta:        e.Meta,
		at:          e.At,
		contentType: r.ContentType,
		value:       r.Value,
		keepValue:   true,
	})
	s.wakeFlusher()
	return r, true
}

// markDamaged marks the record of e as damaged. The key is locked.
func (s *Store) markDamaged(e index.Entry, cause error) {
	e.Damaged = true
	s.index.Set(e)
	if u := s.dirty.get(e.Key); u != nil {
		s.dirty.remove(e.Key, u)
	}
	s.logger.Error("record is damaged", "key", e.Key, "file", keyPath(e.Key), "error", cause)
}
