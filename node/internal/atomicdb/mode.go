package atomicdb

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/replication"
)

// mode is what this node tracks to decide whether a database is atomic.
type mode struct {
	headKey string
	// knownIn is the id of the cluster for which the local store is known to have the head if there is one. That
	// stays true, because creating a database needs the confirmation of this node.
	knownIn atomic.Pointer[string]
	// writes counts the ordinary writes in flight.
	writes atomic.Int64
	// isCreated is set if the maintainer last saw a local head whose creation had succeeded.
	isCreated atomic.Bool
	// awaitedSince is when a client first had to wait for the current creation, or nil.
	awaitedSince atomic.Pointer[time.Time]
	// dormancy is set while the maintainer sleeps.
	dormancy atomic.Pointer[dormancy]
	// isClosed is set if the maintainer last saw the local head in another state than Ready.
	isClosed atomic.Bool
	// isUnreadable is set if the maintainer last found that too few members can read the head.
	isUnreadable atomic.Bool
}

func (d *Databases) mode(number int) *mode {
	if d.modes[number].Load() == nil {
		d.modes[number].CompareAndSwap(nil, &mode{headKey: HeadKey(number)})
	}
	return d.modes[number].Load()
}

func (m *mode) isKnown(view *replication.View) bool {
	cluster := m.knownIn.Load()
	return cluster != nil && *cluster == view.Cluster
}

// HasHead reports whether this node stores the head of a database. A corrupt head counts.
func (d *Databases) HasHead(number int) bool { return d.isStored(d.mode(number).headKey) }

// isStored reports whether this node has a value of key, even a corrupt one.
func (d *Databases) isStored(key string) bool {
	meta, err := d.cfg.Replica.Store.Lookup(key)
	return !errors.Is(err, replication.ErrNotFound) && (err != nil || !meta.Deleted)
}

// IsAtomic reports whether a database is atomic, for a request at level l. A node that is catching up may
// not have the head yet, so it asks a majority, unless it can serve the request alone. d may be nil.
func (d *Databases) IsAtomic(ctx context.Context, number int, l level) (bool, error) {
	if d == nil || number == None {
		return false, nil
	}
	m := d.mode(number)
	view := d.cfg.Replica.Members.View()
	isKnown := m.isKnown(view)
	if !isKnown && view.Synced && len(view.Rosters) > 0 {
		m.knownIn.Store(new(view.Cluster))
		isKnown = true
	}
	if hasHead := d.HasHead(number); hasHead || isKnown || l == replication.LevelOne && view.ServesOne {
		return hasHead, nil
	}
	// A creation waits only for the nodes that a member has enrolled, which it does before it serves a pull.
	isEnrolled := view.InForce(view.Self) || d.cfg.Replica.SyncState.HasPulled.Load()
	_, _, err := d.cfg.Coordinator.Get(ctx, m.headKey, replication.LevelQuorum)
	if errors.Is(err, replication.ErrNotFound) {
		if isEnrolled {
			m.knownIn.Store(new(view.Cluster))
		}
		return false, nil
	}
	return err == nil, err
}

// beginWrite decides how a write of key is executed. If the key is in an atomic database, it returns its
// number. Otherwise it returns None, and the caller makes an ordinary write and then calls end on the result.
func (d *Databases) beginWrite(ctx context.Context, key string, l level) (atomicNumber int, w ordinaryWrite, _ error) {
	number := NumberOf(key)
	if d.listed[number] != nil {
		if isAtomic, err := d.Resolve(ctx, number, l, true); isAtomic || err != nil {
			return number, w, withoutEffect(err)
		}
	}
	return d.beginWriteIn(ctx, number, l)
}

// beginWriteIn is beginWrite for any key of a database that is not pending.
func (d *Databases) beginWriteIn(ctx context.Context, number int, l level) (_ int, w ordinaryWrite, _ error) {
	if number == None || d.HasHead(number) {
		return number, w, nil
	}
	// The write is counted before the mode is read, and a creation stores the head before it reads the count.
	writes := &d.mode(number).writes
	writes.Add(1)
	isBlank := d.cfg.Replica.SyncState.IsBlank()
	if isBlank { // it must not decide alone, because the write could later replace a write-back
		l = replication.LevelQuorum
	}
	isAtomic, err := d.IsAtomic(ctx, number, l)
	if isBlank && !isAtomic && !d.mode(number).isKnown(d.cfg.Replica.Members.View()) {
		err = errkind.Errorf(replication.ErrNotReady, "This node has not caught up, so it does not know whether "+
			"database %d is atomic. Nothing was written. Retry, or use another member.", number)
	}
	if isAtomic || err != nil {
		writes.Add(-1)
		return number, w, withoutEffect(err)
	}
	return None, ordinaryWrite{writes}, nil
}

// ordinaryWrite is a write in flight that the creation of a database has to wait for.
type ordinaryWrite struct{ count *atomic.Int64 }

// end is called with the result of the write. A write with an unknown outcome continues in the background,
// where it can get its version until its deadline.
func (w ordinaryWrite) end(err error) {
	if w.count != nil {
		w.End(isUnknownOutcome(err))
	}
}

// End is end for a caller that knows only whether an outcome is unknown.
func (w ordinaryWrite) End(isUnknown bool) {
	switch {
	case w.count == nil:
	case isUnknown:
		time.AfterFunc(replication.RequestTimeout, func() { w.count.Add(-1) })
	default:
		w.count.Add(-1)
	}
}

func isUnknownOutcome(err error) bool {
	missed, ok := errors.AsType[*replication.QuorumError](err)
	return ok && missed.Written == replication.WrittenUnknown
}

// withoutEffect returns the error of another operation as that of a write that has not been attempted.
func withoutEffect(err error) error {
	missed, ok := errors.AsType[*replication.QuorumError](err)
	if !ok {
		return err
	}
	if missed.Acks >= missed.Need {
		return errContended
	}
	own := *missed
	own.Op = "update"
	own.Written = replication.WrittenNo
	own.Conditional = true
	return &own
}

// asRead returns the error of a transaction or a write-back as that of a client's read.
func asRead(err error) error {
	missed, ok := errors.AsType[*replication.QuorumError](err)
	if !ok {
		return err
	}
	own := *missed
	own.Op = "get"
	own.Written = ""
	own.Conditional = false
	return &own
}

var errContended = errkind.Errorf(errkind.ErrDatabaseBusy,
	"The atomic database was too busy to run the request in time. Nothing was written. Retry the request.")

// IsContended reports whether a transaction has failed only because it did not get its turn in time.
func IsContended(err error) bool { return errors.Is(err, errContended) }

// Local returns the numbers of the databases whose heads this node stores.
func (d *Databases) Local() (numbers []int) {
	for key, meta := range d.localRecords(replication.HeadPrefix) {
		if number := numberOfHead(key); number != None && !meta.Deleted {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// localRecords yields this node's records with a prefix, including tombstones.
func (d *Databases) localRecords(prefix string) func(yield func(string, replication.Meta) bool) {
	return func(yield func(string, replication.Meta) bool) {
		span := replication.Span{Prefix: prefix, Limit: replication.MaxSpan}
		for {
			page, _ := d.cfg.Replica.Store.Range(span) // maintenance resumes once corrupt records are repaired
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
func (d *Databases) readLocal(key string) (record, bool) {
	store := d.cfg.Replica.Store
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
func (d *Databases) localHead(number int, known *head) *head {
	r, ok := d.readLocal(d.mode(number).headKey)
	h, err := decodeHead(r, known)
	if !ok || err != nil {
		return nil
	}
	return h
}
