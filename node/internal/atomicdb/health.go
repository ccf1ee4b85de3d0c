package atomicdb

import (
	"cmp"

	"github.com/protocol7/snakes/node/internal/dbhealth"
)

// Health returns this node's view of the databases that are atomic, suspect or listed. local is the result of
// Local, which waits while a starting node sorts its keys.
func (d *Databases) Health(local []int) []dbhealth.Record {
	all := make(dbhealth.Builder)
	for _, number := range local {
		all[number] = dbhealth.Record{State: string(d.recentState(number))}
	}
	d.describeMissing(all)
	for _, number := range d.recentSuspects() {
		all.Warn(number, dbhealth.Suspect)
	}
	for _, number := range local {
		if d.HasFailingWriteBacks(number) {
			all.Warn(number, dbhealth.Stalled)
		}
	}
	return all.Records()
}

// recentState returns the state of a database whose head this node stores. It reads that head only while the
// maintainer has last seen it closed, so that the status recovers as soon as a restore has finished.
func (d *Databases) recentState(number int) State {
	if d.IsUnreadable(number) {
		return Unreadable
	}
	if d.mode(number).isClosed.Load() {
		if h := d.localHead(number, nil); h != nil {
			return cmp.Or(h.State, Dropping) // the head may just have been deleted
		}
	}
	return Ready
}
