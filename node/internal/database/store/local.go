package store

import (
	"errors"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
	"github.com/protocol7/snakes/replication/version"
)

// A local read returns one key from this node alone, without a transaction (A16). Records are committed (A2), but the
// local head may not be. That head can therefore hide a value or require a transaction, but never supplies a value.

// versionedHead is a decoded head with the version of its record.
type versionedHead struct {
	*head.Head
	version version.Version
}

// SharedHead combines HasHead and LocalHead for frequent readers, which share the decoded form of each version.
func (s *Store) SharedHead(number int) (_ *head.Head, isStored bool) {
	status := s.Status(number)
	if h, isStored := s.findShared(status); h != nil || !isStored {
		return h, isStored
	}
	status.decoding.Lock() // a large head must not be read by many clients at a time
	defer status.decoding.Unlock()
	if h, isStored := s.findShared(status); h != nil || !isStored {
		return h, isStored
	}
	r, ok := s.LocalRecord(status.HeadKey)
	h, err := head.Decode(r, status.Committed.Load())
	if !ok || err != nil {
		return nil, true
	}
	status.shared.Store(&versionedHead{h, r.Version})
	return h, true
}

// findShared is SharedHead for a version that has been decoded already.
func (s *Store) findShared(status *Status) (_ *head.Head, isStored bool) {
	meta, err := s.cfg.Replica.Store.Lookup(status.HeadKey)
	if err != nil {
		return nil, !errors.Is(err, replication.ErrNotFound)
	}
	if last := status.shared.Load(); last != nil && last.version == meta.Version {
		return last.Head, !meta.Deleted
	}
	return nil, !meta.Deleted
}

// LocalView is what a local read knows before it reads the record of its key.
type LocalView struct {
	// local is this node's copy of the head. committed is a recent head that is known to be committed, or nil.
	local, committed *head.Head
	// began is zero if the caller has not read the time. No value then counts as expired.
	began replication.Instant
}

// View returns the view for a local read whose caller has the record, or false if that read needs a transaction. It can
// wait for the disk once for each version of the head.
func (s *Store) View(number int) (LocalView, bool) {
	local, _ := s.SharedHead(number)
	view, ok := s.viewOf(number, local)
	return view, ok && !s.cfg.Replica.Members.View().ShouldAskMajority()
}

// viewOf returns the view for the result of SharedHead, or false if the database is not known to be ready.
func (s *Store) viewOf(number int, local *head.Head) (LocalView, bool) {
	committed := s.Status(number).Committed.Load()
	if local == nil || local.State != head.Ready {
		return LocalView{}, false
	}
	// An older head could revive a key whose tombstone has been purged.
	if committed != nil && !local.Follows(committed) && !committed.DescendsFrom(local) {
		committed = nil
	}
	return LocalView{local: local, committed: committed}, true
}

// Resolve returns the value of key, given its local record, or false if the read needs a transaction. The result is
// zero for a missing key. mayBeExpired is replication.Replica.MayBeExpired.
func (v LocalView) Resolve(
	key string, r replication.Record, mayBeExpired func(ends int64) bool,
) (_ replication.Record, ok bool) {
	if v.committed != nil { // so that clients see the commits of their own node before the write-backs
		if e := v.committed.EntryAfter(key, &r); e != nil && !e.LacksValue() {
			r = e.Record(key)
		}
	}
	meta := r.Meta()
	newer := v.local.EntryAfter(key, &r)
	switch {
	case IsUnconverted(meta):
		return replication.Record{}, false
	case !v.local.IsVisible(meta), v.committed != nil && !v.committed.IsVisible(meta):
		return replication.Record{}, true
	case newer == nil && v.began.IsGone(r.Ends):
		return replication.Record{}, true
	case mayBeExpired(r.Ends), newer != nil && mayBeExpired(newer.Ends): // the entry may have shortened the TTL
		return replication.Record{}, false
	}
	return r, !collection.IsPaged(r.ContentType) // the records of its pages may be from different commits
}

// ReadPolicy is the scope of a client. See access.Policy.
type ReadPolicy interface {
	CheckRead(key string) error
	CountKey(key string, isWrite bool)
}

// ReadLocal returns a committed value of a key in a database, which may be stale. The record is zero if the key
// is missing, and must not be modified. ReadLocal may read from the disk, but contacts no other node.
//
// It returns false if only a transaction can read the key, for example because it is a paged collection, is about to
// expire, or is outside the scope of policy.
func (s *Store) ReadLocal(key string, policy ReadPolicy) (_ replication.Record, ok bool) {
	members := s.cfg.Replica.Members.View()
	if policy.CheckRead(key) != nil || !members.ServesOne || members.ShouldAskMajority() {
		return replication.Record{}, false
	}
	began := s.cfg.Replica.Instant()
	number := dbnumber.Of(key)
	local, _ := s.SharedHead(number)
	view, ok := s.viewOf(number, local)
	if !ok {
		return replication.Record{}, false
	}
	view.began = began
	r, ok := s.LocalRecord(key)
	if !ok {
		return replication.Record{}, false
	}
	if r, ok = view.Resolve(key, r, s.cfg.Replica.MayBeExpired); ok {
		policy.CountKey(key, false)
	}
	return r, ok
}

// IsUnconverted reports whether a local record is a plain value. In a database that is ready, this node may then
// lack the write-back of the conversion, so it must not conclude that the key is missing.
func IsUnconverted(m replication.Meta) bool {
	return !m.Deleted && !m.Version.IsZero() && !m.Version.IsWriteBack()
}
