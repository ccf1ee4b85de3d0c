package disk

import (
	"errors"
	"strings"
	"sync/atomic"

	"github.com/protocol7/snakes/disk/internal/headroom"
	"github.com/protocol7/snakes/replication"
)

// journalReserve shares out the allocated part of the journal once the headroom is gone. A database needs
// it, because each delete commits a head, and a read may have to repair one. Its users stop in this order:
//
//  1. Write-backs, which keep the heads small, leave half a segment.
//  2. Commits leave a quarter. They are stopped at their promises, because a head that only the members with space
//     have stored would fail all reads until it is repaired.
//  3. Heads, and the promises of read repairs, leave an eighth to tombstones. So do settings, so that tokens can still
//     be changed and confirmed.
//
// Until the cluster needs this store, the last segment stays almost untouched. Heads may use the space before it,
// because gossip takes a moment to report that another disk is full too.
type journalReserve struct {
	isNeeded func() bool // see Store.LimitReserve
	// isStuck is set if the last checkpoint on the full disk has failed, so that waiting frees no segment.
	isStuck atomic.Bool
	// growth is what write-backs have added since the disk became full. A quarter of a segment is allowed, for the
	// entries that were committed just before.
	growth atomic.Int64
}

// LimitReserve lets databases use the journal's last space on a full disk only while isNeeded reports that they
// depend on this store. isNeeded must not block. LimitReserve must be called before the first write.
func (s *Store) LimitReserve(isNeeded func() bool) { s.reserve.isNeeded = isNeeded }

func (r *journalReserve) isOpen() bool { return r.isNeeded == nil || r.isNeeded() }

// clearFull accepts values again, and forgets how the reserve was used.
func (s *Store) clearFull() {
	s.volume.ClearFull()
	s.reserve.isStuck.Store(false)
	s.reserve.growth.Store(0)
}

// reserveBytes returns what the journal can take without new disk space.
func (s *Store) reserveBytes() int64 {
	used, further := s.journal.Capacity()
	if !s.journal.IsPrepared() {
		further = 0 // Capacity also counts a segment whose creation is about to fail
	}
	if further > 0 && s.decideSpace(maxSpaceAge).ShouldCheckpoint && !s.reserve.isStuck.Load() {
		further-- // the checkpoint needs a segment
	}
	return int64(1+further)*(s.segmentBytes-min(maxReservedBytes, s.segmentBytes/4)) - used
}

// admitToReserve accepts those of the rejected writes that may use the reserve.
func (s *Store) admitToReserve(writes []*pendingWrite) {
	left := s.reserveBytes()
	isOpen := s.reserve.isOpen()
	if !isOpen {
		left -= s.segmentBytes * 3 / 4
	}
	for _, w := range writes {
		r := w.record
		size := int64(len(r.Key)+len(r.Value)) + typicalHeaderBytes
		var growth int64
		if w.growsDatabase() {
			growth = size + headroom.FileOverhead
		}
		isSetting := strings.HasPrefix(r.Key, replication.SettingPrefix)
		switch {
		case w.err == nil:
		case (replication.IsHeadKey(r.Key) || isSetting) && left-size >= s.segmentBytes/8:
		case isOpen && r.Version.IsWriteBack() && left-size >= s.segmentBytes/2 &&
			growth <= max(0, s.segmentBytes/4-s.reserve.growth.Load()):
			s.reserve.growth.Add(growth)
		default:
			continue
		}
		w.err = nil
		left -= size
	}
}

// limitNewFiles fails the accepted writes that would leave less than half of the reserved inodes. Write-backs that add
// data stop earlier, because a delete may need a file for its garbage marker. Heads are exempt, because a database
// cannot be flushed without one.
func (s *Store) limitNewFiles(writes []*pendingWrite, full error) {
	concurrent := s.incomingFiles.Load()
	for _, w := range writes {
		if w.createsFile() {
			concurrent--
		}
	}
	left := s.decideSpace(maxSpaceAge).SpareFiles - concurrent
	for _, w := range writes {
		switch {
		case w.err != nil, !w.createsFile(), replication.IsHeadKey(w.record.Key):
		case left <= 0, left <= headroom.Files/4 && w.growsDatabase():
			w.err = full
		default:
			left--
		}
	}
}

// checkCommitSpace returns an error if the head that follows a promise might not fit. headBytes is the size of the
// current head.
func (s *Store) checkCommitSpace(promise replication.PromiseRequest, headBytes int64) error {
	err := s.volume.Writable()
	if !errors.Is(err, replication.ErrDiskFull) || !s.reserve.isOpen() {
		return nil
	}
	need := s.segmentBytes/4 + min(headBytes, s.segmentBytes/2) // a flush shrinks even the largest head
	if promise.IsRepair {
		need = s.segmentBytes/8 + int64(len(promise.Key)) + headBytes + typicalHeaderBytes
	}
	if max(s.decideSpace(maxSpaceAge).ForRenewals, s.reserveBytes()) < need {
		return err
	}
	return nil
}
