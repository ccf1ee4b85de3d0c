package store

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// Store reads heads and records outside of transactions. It is safe for concurrent use.
type Store struct {
	cfg      Config
	statuses [token.MaxDatabase + 1]atomic.Pointer[Status]
}

// New returns the store of a node.
func New(cfg Config) *Store { return &Store{cfg: cfg} }

// Config returns the argument of New.
func (s *Store) Config() Config { return s.cfg }

// Status is what this node has last seen of the head of a database. It spares requests and status reports from
// reading that head.
type Status struct {
	HeadKey string // the key of that head

	// The maintainer sets these fields from the local head.
	IsCreated    atomic.Bool  // its creation has succeeded
	IsClosed     atomic.Bool  // its state is not Ready
	IsUnreadable atomic.Bool  // too few members can read it
	Floor        atomic.Int64 // its floor

	// shared is the last result of SharedHead, or nil. decoding is held while it is replaced.
	shared   atomic.Pointer[versionedHead]
	decoding sync.Mutex
	// Committed is a recent head that is known to be committed, or nil.
	Committed atomic.Pointer[head.Head]
	// Only ReleaseHeads uses these fields, for the tick at which it has first seen Committed.
	committedID    uint64
	committedSince int
}

// Status returns the status of a database, which is always the same object.
func (s *Store) Status(number int) *Status {
	if s.statuses[number].Load() == nil {
		s.statuses[number].CompareAndSwap(nil, &Status{HeadKey: head.Key(number)})
	}
	return s.statuses[number].Load()
}

// HasHead reports whether this node stores the head of a database. A corrupt head counts.
func (s *Store) HasHead(number int) bool { return s.IsStored(s.Status(number).HeadKey) }

// DatabaseOf returns the database that contains a client key or a prefix, or head.None if the key is plain. A key that
// starts with a number is plain unless this node has the head of that database. s may be nil.
func (s *Store) DatabaseOf(key string) int {
	if number := dbnumber.Of(key); s != nil && number != head.None && s.HasHead(number) {
		return number
	}
	return head.None
}

// IsStored reports whether this node has a value of key, even a corrupt one.
func (s *Store) IsStored(key string) bool {
	meta, err := s.cfg.Replica.Store.Lookup(key)
	return !errors.Is(err, replication.ErrNotFound) && (err != nil || !meta.Deleted)
}

// Local returns the numbers of the databases whose heads this node stores.
func (s *Store) Local() (numbers []int) {
	for number, meta := range s.localHeads {
		if !meta.Deleted {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// localHeads yields this node's records of heads, including tombstones, with the numbers of their databases.
func (s *Store) localHeads(yield func(int, replication.Meta) bool) {
	for key, meta := range s.LocalRecords(replication.HeadPrefix) {
		if number := head.NumberOfHead(key); number != head.None && !yield(number, meta) {
			return
		}
	}
}

// LocalRecords yields this node's records with a prefix, including tombstones.
func (s *Store) LocalRecords(prefix string) iter.Seq2[string, replication.Meta] {
	return RecordsIn(s.cfg.Replica.Store, replication.Span{Prefix: prefix})
}

// RecordsIn yields the records of a span, and ignores its limit.
func RecordsIn(store replication.Store, all replication.Span) iter.Seq2[string, replication.Meta] {
	return func(yield func(string, replication.Meta) bool) {
		span := all
		span.Limit = replication.MaxSpan
		for {
			page, _ := store.Range(span) // maintenance resumes once corrupt records are repaired
			for _, e := range page.Entries {
				if !yield(e.Key, e.Meta) {
					return
				}
				span.After = e.Key
			}
			if !page.More {
				return
			}
		}
	}
}

// LocalRecord returns this node's record of key, which is zero apart from the key if there is none. It returns
// false if the record is corrupt or the disk does not respond.
func (s *Store) LocalRecord(key string) (replication.Record, bool) {
	store := s.cfg.Replica.Store
	r, isCached, err := store.Cached(key)
	if !isCached {
		if errors.Is(store.Writable(), replication.ErrDiskHangs) {
			return replication.Record{Key: key}, false
		}
		results := make(chan replication.Result, 1)
		go func() { // ends when the disk responds
			r, err := store.Get(key)
			results <- replication.Result{Record: r, Err: err}
		}()
		select {
		case result := <-results:
			r = result.Record
			err = result.Err
		case <-time.After(replication.DefaultSilence):
			return replication.Record{Key: key}, false
		}
	}
	if err != nil {
		return replication.Record{Key: key}, errors.Is(err, replication.ErrNotFound)
	}
	return r, true
}

// LocalHead returns this node's copy of a head, which may be stale or uncommitted, or nil if it is
// unreadable. known is as for head.Decode.
func (s *Store) LocalHead(number int, known *head.Head) *head.Head {
	r, ok := s.LocalRecord(s.Status(number).HeadKey)
	h, err := head.Decode(r, known)
	if !ok || err != nil {
		return nil
	}
	return h
}

// RecentState returns the state of a database whose head this node stores. It reads that head unless the
// maintainer has last seen it ready, so that the status recovers as soon as a restore has finished.
func (s *Store) RecentState(number int) head.State {
	if s.Status(number).IsUnreadable.Load() {
		return head.Unreadable
	}
	if s.Status(number).IsClosed.Load() || !s.Status(number).IsCreated.Load() {
		if h := s.LocalHead(number, nil); h != nil {
			return cmp.Or(h.State, head.Dropping) // the head may just have been deleted
		}
	}
	return head.Ready
}

// ReadHead returns the committed head of a database.
func (s *Store) ReadHead(ctx context.Context, number int) (*head.Head, error) {
	current, _, err := s.cfg.Coordinator.Get(ctx, head.Key(number), replication.LevelQuorum)
	if err != nil && !errors.Is(err, replication.ErrNotFound) {
		return nil, err
	}
	return head.Decode(current, nil)
}

// ReadHeadOrDamage is like ReadHead, but returns a head in the state Unreadable instead of failing if all
// members are live and too few can read the head.
func (s *Store) ReadHeadOrDamage(ctx context.Context, number int) (*head.Head, error) {
	h, err := s.ReadHead(ctx, number)
	if s.IsLostHead(err) {
		return UnreadableHead(), nil
	}
	return h, err
}

// UnreadableHead returns the head that stands for a corrupt one.
func UnreadableHead() *head.Head { return &head.Head{State: head.Unreadable} }

// IsLostHead reports whether err, from a request for a head, shows that waiting for a member would not help.
func (s *Store) IsLostHead(err error) bool {
	view := s.cfg.Replica.Members.View()
	isAbsent := func(m replication.Member) bool { return view.InForce(m.ID) && (!m.Live || !m.Synced) }
	return IsDamage(err) && !slices.ContainsFunc(view.Members, isAbsent)
}
