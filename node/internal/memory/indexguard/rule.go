package indexguard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/textfile"
	"github.com/protocol7/snakes/replication"
)

const (
	// marginFraction is the fraction by which the index may exceed its limit for new keys of the smaller
	// applications. Within that margin, an application may use marginFraction times the memory that is left.
	// Each further flood therefore stops before the margin is used up.
	marginFraction = 8
	// reserveFraction is the fraction by which the index may exceed its limit for any purpose, which includes
	// tombstones of unknown keys and the unused space of removed keys.
	reserveFraction = 4
	// cachePercent is the part of the memory that caches may take, of what the other applications leave. It is
	// below the threshold of the warning about low memory.
	cachePercent = 75
	// earlyPurgeFraction is the part of its share from which the tombstones of a cache are purged early. They
	// may take half of the share, and purging needs minutes to start.
	earlyPurgeFraction = 8
)

// decision is the immutable result of one measurement.
type decision struct {
	// applications is nil while there is too much free memory to reject any of them.
	applications *applications
	// rejectsAny is set if one of them has a rejection.
	rejectsAny bool
	// isAlone is set if there is only one application, so that there is no other to protect.
	isAlone bool
	// full is set at the limit of this node or of another member. If rejectsAll is set, it is the error for the
	// new keys of all applications.
	full       error
	rejectsAll bool
	// exhausted is the error for any record that makes the index allocate memory, or nil.
	exhausted error
	// cacheShare is the memory that each cache may take for its keys and tombstones.
	cacheShare int64
	// isShort is set if tombstones should be purged early.
	isShort bool
}

// isRejecting reports whether the index as a whole is out of memory.
func (d *decision) isRejecting() bool { return d.full != nil || d.exhausted != nil }

// rejected returns the applications that may not create keys.
func (d *decision) rejected() []*application {
	if !d.rejectsAny {
		return nil
	}
	return slices.DeleteFunc(d.applications.list(), func(a *application) bool { return a.rejection == nil })
}

// rejectedOwnerOf returns the application of key if it may not add such a record, and otherwise nil.
//
// The tombstone of an unknown key takes as much memory as a key. It is exempt if there is no other application
// to protect, and if the key is internal, so that workers can drain a queue.
func (d *decision) rejectedOwnerOf(key string, deleted bool) *application {
	if !d.rejectsAny || deleted && (d.isAlone || replication.IsInternalKey(key)) {
		return nil
	}
	key = strings.TrimPrefix(strings.TrimPrefix(key, replication.PagePrefix), replication.HistoryPrefix)
	if a := d.applications.ownerOf(key); a != nil && a.rejection != nil && !replication.IsInternalKey(key) {
		return a
	}
	return nil
}

// situation is the input of a decision.
type situation struct {
	memory index.Memory
	total  index.Footprint // zero until the keys are sorted, after a start
	// ownLimit is the limit of this node. limit is lower if fullMember has reached its own limit first.
	limit, ownLimit int64
	fullMember      *replication.Member
	blocker         string // the result of Guard.DescribeBlocker
}

// allocatable returns how much more memory the index may allocate.
func (s situation) allocatable() int64 {
	return s.ownLimit + s.ownLimit/reserveFraction - s.memory.Used - s.memory.Reusable
}

// mayReject reports whether an application without eviction could be rejected.
func (s situation) mayReject() bool {
	return s.memory.Used >= s.limit || s.memory.Used > marginFraction*s.allocatable()
}

// decide applies the rule of the package documentation, and sets the rejections of all, which may be nil.
func (s situation) decide(all *applications) *decision {
	m := s.memory
	free := min(s.limit-m.Used, s.allocatable())
	d := &decision{applications: all, isShort: s.total.TombstoneBytes > max(0, free)}
	margin := s.limit + s.limit/marginFraction - m.Used
	isFull := m.Used >= s.limit
	if isFull {
		d.full = s.errNoMemory(s.describeFull())
		d.rejectsAll = margin <= 0 || all == nil
	}
	if s.allocatable() <= 0 {
		d.exhausted = errkind.Errorf(replication.ErrMemoryFull,
			"This node has no memory for new keys or their tombstones: its index takes %s, "+
				"of which %s can be reused only by keys of about the same length as the removed keys. "+
				"Add memory, or restart the node to free that part.",
			mebibytes(m.Used+m.Reusable), mebibytes(m.Reusable))
	}
	if all == nil {
		return d
	}
	list := all.list()
	d.isAlone = len(list) == 1
	d.cacheShare = s.cacheShare(list)
	var largest int64
	for _, a := range list {
		largest = max(largest, a.memory.Bytes())
	}
	for _, a := range list {
		bytes := a.memory.Bytes()
		d.isShort = d.isShort || a.isCache && a.memory.TombstoneBytes > d.cacheShare/earlyPurgeFraction
		a.rejectsAll = true
		switch {
		case a.isCache && isFull:
			cause := fmt.Sprintf("New keys of %s are rejected first, because it is a cache. ", a.status().Label())
			a.rejection = s.errNoMemory(cause + s.describeFull())
		case a.isCache && bytes >= d.cacheShare:
			a.rejection = s.errCacheFull(a)
		case isFull && (bytes == largest || bytes > marginFraction*margin):
			a.rejection = s.errNoMemory(s.describeFull() + " " + blame(a))
		case !d.isAlone && d.exhausted == nil && bytes > marginFraction*s.allocatable():
			a.rejectsAll = false
			a.rejection = s.errNoMemory("This node has little memory left for keys of this length. " + blame(a))
		}
		d.rejectsAny = d.rejectsAny || a.rejection != nil
	}
	return d
}

// cacheShare returns the memory that each cache in list may take. The caches divide their memory equally, and
// what a small one leaves goes to the larger ones.
func (s situation) cacheShare(list []*application) int64 {
	var caches []int64
	others := s.memory.Used
	for _, a := range list {
		if a.isCache {
			caches = append(caches, a.memory.Bytes())
			others -= a.memory.Bytes()
		}
	}
	limit := min(s.limit, s.memory.Used+s.allocatable())
	left := max(0, limit-others) * cachePercent / 100
	slices.Sort(caches)
	for len(caches) > 1 && caches[0] < left/int64(len(caches)) {
		left -= caches[0]
		caches = caches[1:]
	}
	return left / int64(max(1, len(caches)))
}

// describeFull returns a sentence about the node that is at its limit.
func (s situation) describeFull() string {
	m := s.memory
	if m.Used < s.ownLimit {
		return fmt.Sprintf("Member %s has no memory for new keys.", s.fullMember.Name)
	}
	return fmt.Sprintf("This node has no memory for new keys: %d keys and %d tombstones have reached the limit of %s.",
		m.Entries-m.Tombstones, m.Tombstones, mebibytes(s.ownLimit))
}

func blame(a *application) string {
	return fmt.Sprintf("New keys of %s are rejected, because its keys and %d tombstones take %s.",
		a.status().Label(), a.memory.Tombstones, textfile.FormatSizeLike(a.memory.Bytes(), "MiB"))
}

// advice returns the last sentences of an error.
func (s situation) advice() string { return cmp.Or(s.blocker, "For details, run: snakes status") }

func (s situation) errNoMemory(cause string) error {
	return errkind.Errorf(replication.ErrMemoryFull, "%s Existing keys can still be read, changed and deleted. "+
		"Add memory, or delete keys and wait until their tombstones are purged. %s", cause, s.advice())
}

func (s situation) errCacheFull(a *application) error {
	return errkind.Errorf(replication.ErrMemoryFull,
		"New keys of %s are rejected, because its keys and %d tombstones fill its share of the memory. "+
			"Evicted keys free their memory after a few minutes, and only while all members are up. "+
			"Existing keys still work. Create fewer keys, or add memory. %s",
		a.status().Label(), a.memory.Tombstones, s.advice())
}

func mebibytes(bytes int64) string { return fmt.Sprintf("%d MiB", bytes>>20) }
