package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/seen"
)

const (
	// DefaultPageBytes is how many bytes a page of a pull has at most, keys and types included, and
	// DefaultPageRecords how many records. Larger pages make fewer round trips and larger group
	// commits at the asking node, but take more memory on both sides and delay requests of clients.
	DefaultPageBytes   = 1 << 20
	DefaultPageRecords = 1000
	// maxPulls is how many pulls are open at a time, one per asking node. An open pull has a list of
	// keys in memory, so there must be a limit. A node whose pull was closed for another one starts
	// over, and is offered only what it still lacks.
	maxPulls = 16
	// maxPullIdle is how long a pull stays open without a request for a page: well above any pause
	// that a Syncer makes between two pages.
	maxPullIdle = time.Minute
	// recordOverhead is what a record counts for in a page beyond its key, type and value.
	recordOverhead = 64
)

// openPulls are the pulls of other nodes from this one.
type openPulls struct {
	mu   sync.Mutex // guards byID
	byID map[uint64]*openPull
}

// openPull is a pull as seen from the node that is pulled from.
type openPull struct {
	to string // id of the asking node
	// keys are those offered, isComplete is whether they are all. Neither ever changes: a page depends
	// only on its number and on the current records, so it can be asked for again.
	keys       []string
	isComplete bool

	usedAt time.Time   // guarded by openPulls.mu
	expiry *time.Timer // closes the pull after maxPullIdle
}

// OpenPull offers node from, which has seen remote, all that it lacks of what this node has. An
// earlier pull of the same node is closed. remote is not changed or kept.
//
// The error wraps ErrNotReady if this node is not synced: a node that lacks records must not have
// its seen set taken over. Else it is that of Members.Enroll. OpenPull may wait for the disk.
func (r *Replica) OpenPull(from string, remote *seen.Set) (kv.Pull, error) {
	if err := r.CheckSynced(); err != nil {
		return kv.Pull{}, err
	}
	// Before any record is read: a node that takes over a dot of this node's set must know, from the
	// roster that comes with the set, all nodes that may have the records which the dot has
	// superseded.
	if err := r.Members.Enroll(from); err != nil {
		return kv.Pull{}, fmt.Errorf("enroll the requesting node: %w", err)
	}
	r.pulls.closeFor(from) // first, so that there are never two lists of keys for one node
	// Read the seen set first and then the keys. A dot in the set stands for a record that is here, or
	// for a newer one. When the keys are listed, the dot of the current record is in remote, or its
	// key is offered. So a node that takes all that is offered lacks nothing of the set. A write
	// between the two reads is offered without being in the set, and is in the set of the next pull.
	// In the other order, it would be in the set without being offered, and the asking node would
	// never get it.
	snapshot := r.Store.Seen()
	keys, isComplete := r.Store.Lacking(remote)
	// Read this after the keys: it contains each tombstone that was dropped before. One that is
	// dropped later makes its page incomplete.
	collected := r.Memory.Collected()

	id := rand.Uint64() // random, so that no pull is taken for one of the previous process
	r.pulls.add(id, &openPull{to: from, keys: keys, isComplete: isComplete, usedAt: time.Now()})
	return kv.Pull{ID: id, Seen: snapshot, Collected: collected, Keys: uint64(len(keys))}, nil
}

// add opens a pull. It closes those of the same node and, if there are too many, the one that has
// been idle for longest.
func (o *openPulls) add(id uint64, p *openPull) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var idlest uint64
	for other, q := range o.byID {
		if q.to == p.to {
			o.remove(other)
		} else if oldest := o.byID[idlest]; oldest == nil || q.usedAt.Before(oldest.usedAt) {
			idlest = other
		}
	}
	if len(o.byID) >= maxPulls {
		o.remove(idlest)
	}
	p.expiry = time.AfterFunc(maxPullIdle, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.remove(id)
	})
	o.byID[id] = p
}

// closeFor closes the pulls of a node.
func (o *openPulls) closeFor(node string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, p := range o.byID {
		if p.to == node {
			o.remove(id)
		}
	}
}

// remove closes a pull if it is open. The caller holds o.mu.
func (o *openPulls) remove(id uint64) {
	if p := o.byID[id]; p != nil {
		p.expiry.Stop()
		delete(o.byID, id)
	}
}

// use returns an open pull and postpones its expiry; ErrPullGone if there is none.
func (o *openPulls) use(id uint64) (*openPull, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p, known := o.byID[id]
	if !known {
		return nil, kv.ErrPullGone
	}
	p.usedAt = time.Now()
	p.expiry.Reset(maxPullIdle)
	return p, nil
}

// NextPage returns the records of the keys of a pull from number from on, each as it is now, even
// if it is newer than the pull: the older one that the pull's seen set stands for is gone. A page
// has at least one record, whatever its size. The same page can be asked for again.
//
// ErrPullGone: this node knows no such pull, or not any more. Other errors mean that the request
// makes no sense, or are the disk's.
func (r *Replica) NextPage(pull, from uint64) (kv.Page, error) {
	p, err := r.pulls.use(pull)
	if err != nil {
		return kv.Page{}, err
	}
	total := uint64(len(p.keys))
	if from > total {
		return kv.Page{}, fmt.Errorf("page from key %d of %d", from, total)
	}
	page := kv.Page{Next: from}
	bytes := 0
	for _, key := range p.keys[from:min(total, from+uint64(r.PageRecords))] {
		record, err := r.Store.Get(key)
		switch {
		// The record may be a tombstone that was collected, which proves that the asking node has seen it
		// since, unless its data went back in time. This node cannot tell the two apart, and another pull
		// is cheap.
		case errors.Is(err, kv.ErrDamaged), errors.Is(err, kv.ErrNotFound):
			page.Incomplete = true
			page.Next++
			continue
		case err != nil:
			return kv.Page{}, fmt.Errorf("record of %s: %w", key, err)
		}
		bytes += len(record.Key) + len(record.ContentType) + len(record.Value) + recordOverhead
		if bytes > r.PageBytes && len(page.Records) > 0 {
			return page, nil // it is the first record of the next page
		}
		page.Records = append(page.Records, record)
		page.Next++
	}
	if page.Next == total {
		page.Next = 0
		page.Incomplete = page.Incomplete || !p.isComplete
	}
	return page, nil
}
