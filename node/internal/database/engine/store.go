package engine

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// Store reads heads and records outside of transactions, and stores write-backs. It is safe for concurrent use.
type Store struct {
	cfg      *Config
	statuses [token.MaxDatabase + 1]atomic.Pointer[headStatus]
}

// headStatus is what this node has last seen of the head of a database. It spares requests and status reports from
// reading that head.
type headStatus struct {
	headKey string

	// The maintainer sets these fields from the local head.
	isCreated    atomic.Bool // its creation has succeeded
	isClosed     atomic.Bool // its state is not Ready
	isUnreadable atomic.Bool // too few members can read it
	floor        atomic.Int64

	// shared is the last result of sharedHead, or nil. decoding is held while it is replaced.
	shared   atomic.Pointer[versionedHead]
	decoding sync.Mutex
	// committed is a recent head that is known to be committed, or nil.
	committed atomic.Pointer[head]
	// Only releaseHeads uses these fields, for the tick at which it has first seen committed.
	committedID    uint64
	committedSince int
}

func (s *Store) status(number int) *headStatus {
	if s.statuses[number].Load() == nil {
		s.statuses[number].CompareAndSwap(nil, &headStatus{headKey: HeadKey(number)})
	}
	return s.statuses[number].Load()
}

// HasHead reports whether this node stores the head of a database. A corrupt head counts.
func (s *Store) HasHead(number int) bool { return s.isStored(s.status(number).headKey) }

// isStored reports whether this node has a value of key, even a corrupt one.
func (s *Store) isStored(key string) bool {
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
	for key, meta := range s.localRecords(replication.HeadPrefix) {
		if number := numberOfHead(key); number != None && !yield(number, meta) {
			return
		}
	}
}

// localRecords yields this node's records with a prefix, including tombstones.
func (s *Store) localRecords(prefix string) iter.Seq2[string, replication.Meta] {
	return recordsOf(s.cfg.Replica.Store, prefix)
}

func recordsOf(store replication.Store, prefix string) iter.Seq2[string, replication.Meta] {
	return recordsIn(store, replication.Span{Prefix: prefix})
}

// recordsIn yields the records of a span, and ignores its limit.
func recordsIn(store replication.Store, all replication.Span) iter.Seq2[string, replication.Meta] {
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

// readLocal returns this node's record of key, which is zero apart from the key if there is none. It returns
// false if the record is corrupt or the disk does not respond.
func (s *Store) readLocal(key string) (record, bool) {
	store := s.cfg.Replica.Store
	r, isCached, err := store.Cached(key)
	if !isCached {
		if errors.Is(store.Writable(), replication.ErrDiskHangs) {
			return record{Key: key}, false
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
			return record{Key: key}, false
		}
	}
	if err != nil {
		return record{Key: key}, errors.Is(err, replication.ErrNotFound)
	}
	return r, true
}

// localHead returns this node's copy of a head, which may be stale or uncommitted, or nil if it is
// unreadable. known is as for decodeHead.
func (s *Store) localHead(number int, known *head) *head {
	r, ok := s.readLocal(s.status(number).headKey)
	h, err := decodeHead(r, known)
	if !ok || err != nil {
		return nil
	}
	return h
}

// recentState returns the state of a database whose head this node stores. It reads that head unless the
// maintainer has last seen it ready, so that the status recovers as soon as a restore has finished.
func (s *Store) recentState(number int) State {
	if s.status(number).isUnreadable.Load() {
		return Unreadable
	}
	if s.status(number).isClosed.Load() || !s.status(number).isCreated.Load() {
		if h := s.localHead(number, nil); h != nil {
			return cmp.Or(h.State, Dropping) // the head may just have been deleted
		}
	}
	return Ready
}

// readHead returns the committed head of a database.
func (s *Store) readHead(ctx context.Context, number int) (*head, error) {
	current, _, err := s.cfg.Coordinator.Get(ctx, HeadKey(number), replication.LevelQuorum)
	if err != nil && !errors.Is(err, replication.ErrNotFound) {
		return nil, err
	}
	return decodeHead(current, nil)
}

// readHeadOrDamage is like readHead, but returns a head in the state Unreadable instead of failing if all
// members are live and too few can read the head.
func (s *Store) readHeadOrDamage(ctx context.Context, number int) (*head, error) {
	h, err := s.readHead(ctx, number)
	if s.isLostHead(err) {
		return unreadableHead(), nil
	}
	return h, err
}

func unreadableHead() *head { return &head{State: Unreadable} }

// isLostHead reports whether err, from a request for a head, shows that waiting for a member would not help.
func (s *Store) isLostHead(err error) bool {
	view := s.cfg.Replica.Members.View()
	isAbsent := func(m replication.Member) bool { return view.InForce(m.ID) && (!m.Live || !m.Synced) }
	return isDamage(err) && !slices.ContainsFunc(view.Members, isAbsent)
}
