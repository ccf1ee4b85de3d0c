package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/disk/journal"
	"github.com/protocol7/snakes/replication"
)

// A read error does not prove that a record is damaged. The cause may be temporary, such as a wrong
// owner, an unreachable network file system or a loose cable. Get and a background goroutine
// therefore keep retrying the read.
//
//	        the disk returns an error            and still does after damageAfter
//	intact ───────────────────────────> unread ───────────────────────────────────> damaged
//	  ^                                   │                                            │
//	  └───────────────────────────────────┴─── it is read completely, or overwritten ──┘
//
// An unread record is in the digest, and Lookup returns it; other nodes supply its value. A damaged
// record is in neither, and Damaged yields it, so that other nodes send it. A record whose file is
// missing or corrupt is damaged immediately.

const (
	// damageAfter is how long the disk may return errors for a record before other nodes send it.
	// If it were shorter, restarting a file server would cause all values to be sent again. If it
	// were longer, a copy would be missing for longer.
	damageAfter = time.Minute
	// readAgainPause is how long the store waits when a round of retries has changed nothing.
	readAgainPause = 4 * time.Second
	// A round of retries has up to maxRetries records of each kind. It ends after maxRetryTime: a
	// failing disk takes seconds for each.
	maxRetries   = 64
	maxRetryTime = time.Second
)

// readFailures has the keys of unread records that are not damaged. The index has the damaged ones.
type readFailures struct {
	mu     sync.Mutex // guards the fields below
	keys   map[string]readFailure
	causes causeCounts
}

// readFailure holds the time of a record's first failed read, and the latest cause.
type readFailure struct {
	since time.Time
	cause string
}

// add records a failed read of key and returns the time of its first failure. first is true if no
// other record has the same cause.
func (u *readFailures) add(key string, err error) (since time.Time, first bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	f, known := u.keys[key]
	if known {
		u.causes.remove(f.cause)
	} else {
		f.since = time.Now()
	}
	if u.keys == nil {
		u.keys = make(map[string]readFailure)
	}
	f.cause = causeOf(err)
	u.keys[key] = f
	return f.since, u.causes.add(f.cause)
}

// remove records that the record of key was read, is damaged or does not exist any more.
func (u *readFailures) remove(key string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if f, known := u.keys[key]; known {
		u.causes.remove(f.cause)
		delete(u.keys, key)
	}
}

// totals returns the number of keys, and the most common cause.
func (u *readFailures) totals() (count int, cause string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.keys), u.causes.mostCommon()
}

// someKeys returns up to n of the keys. The selection varies between calls.
func (u *readFailures) someKeys(n int) (keys []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for key := range u.keys {
		if len(keys) == n {
			break
		}
		keys = append(keys, key)
	}
	return keys
}

// causeCounts has how many records share each cause.
type causeCounts map[string]int

// add counts one more record with cause. first is true if it is the only one.
func (c *causeCounts) add(cause string) (first bool) {
	if *c == nil {
		*c = make(causeCounts)
	}
	(*c)[cause]++
	return (*c)[cause] == 1
}

func (c causeCounts) remove(cause string) {
	if c[cause]--; c[cause] == 0 {
		delete(c, cause)
	}
}

// mostCommon returns the most common cause, or "" if there is none.
func (c causeCounts) mostCommon() (cause string) {
	for text, n := range c {
		if n > c[cause] || n == c[cause] && text < cause {
			cause = text
		}
	}
	return cause
}

// causeOf returns the message of the operating system, without the name of a file.
func causeOf(err error) string {
	if code, ok := errors.AsType[syscall.Errno](err); ok {
		return code.Error()
	}
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		return at.Err.Error()
	}
	return err.Error()
}

// isCorruption reports whether a read error means that the data is missing or corrupt, as opposed
// to an I/O error.
func isCorruption(err error) bool {
	return isAnyOf(err,
		ErrBadContent, errMismatch, fs.ErrNotExist, journal.ErrDamaged, journal.ErrRemoved, io.EOF, io.ErrUnexpectedEOF)
}

// isAnyOf is errors.Is for several targets.
func isAnyOf(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// handleReadFailure records that the record of e cannot be read because of cause, and returns the
// error for the caller of Get. The key is locked.
func (s *Store) handleReadFailure(e index.Entry, cause error) error {
	if !e.Damaged && !isCorruption(cause) {
		since, first := s.readFailures.add(e.Key, cause)
		if first {
			s.logger.Warn("cannot read some records; retrying, and fetching them from other nodes",
				"directory", path.Dir(keyPath(e.Key)), "error", causeOf(cause))
		}
		if time.Since(since) < damageAfter {
			return fmt.Errorf("%w: %w", replication.ErrTemporarilyUnreadable, cause)
		}
		// If the record is dirty it stays so, because the journal may be readable again before the
		// file is written.
		e.Damaged = true
		s.index.Set(e)
		s.logger.Debug("record is persistently unreadable; fetching it from another node", "key", e.Key, "error", cause)
	}
	if !e.Damaged {
		s.markDamaged(e, cause)
	}
	s.readFailures.remove(e.Key)
	return fmt.Errorf("%w: %w", replication.ErrDamaged, cause)
}

// retryDamaged returns the record of e, which is marked as damaged, if it can be read now. It
// removes the mark. If the file has a newer record than the index, because the journal has lost the
// newer one, that record becomes the current one. The key is locked.
func (s *Store) retryDamaged(e index.Entry) (replication.Record, error) {
	var content []byte
	var err error
	if u := s.dirtyRecord(e.Key); u != nil && !u.removesFile() {
		content, err = s.readContent(e.Key, u)
	} else {
		content, err = s.volume.FS.ReadFile(keyPath(e.Key))
	}
	var r replication.Record
	if err == nil {
		r, err = parseRecord(content)
	}
	if err == nil && (r.Key != e.Key || r.Version.Compare(e.Meta.Version) < 0) {
		err = fmt.Errorf("%w: file holds another record, at %v", errMismatch, r.Version)
	}
	if err != nil {
		return replication.Record{}, err
	}
	if r.Meta() == e.Meta {
		e.Damaged = false
		s.index.Set(e)
	} else if err := s.restoreFromFile(r); err != nil {
		return replication.Record{}, err
	}
	s.readFailures.remove(e.Key)
	s.logger.Debug("corrupt record is readable again", "key", e.Key)
	return r, nil
}

// restoreFromFile makes r, which was found in its file, the current record of its key, durably.
func (s *Store) restoreFromFile(r replication.Record) error {
	s.applying.RLock()
	defer s.applying.RUnlock()
	if err := s.volume.Failure(); err != nil {
		return err
	}
	return s.logBatch([]*pendingWrite{{record: &r}}, nil)
}

// retryReads periodically retries failed reads until s.stop is closed.
func (s *Store) retryReads() {
	for s.pause(readAgainPause) {
		for s.retrySomeReads() && !s.stopping.Load() {
		}
	}
}

// retrySomeReads retries a varying sample of the failed reads. It reports whether any record
// changed its state, which suggests that the others will too.
func (s *Store) retrySomeReads() (changed bool) {
	keys := s.readFailures.someKeys(maxRetries)
	damaged, unreadable := s.index.Damaged(maxRetries)
	for _, e := range damaged {
		keys = append(keys, e.Key)
	}
	for _, file := range unreadable {
		if h, _, err := s.readHeader(file); err == nil && keyPath(h.key) == file {
			keys = append(keys, h.key)
		}
	}
	began := time.Now()
	before := s.Stats()
	for _, key := range keys {
		if s.stopping.Load() || time.Since(began) >= maxRetryTime {
			break
		}
		s.verifyRecord(key)
	}
	after := s.Stats()
	return after.Damaged != before.Damaged || after.DamageFound != before.DamageFound
}
