package engine

import (
	"github.com/protocol7/snakes/node/internal/database/dbhealth"
)

// Health returns this node's view of the databases that exist, are suspect or are listed. local is the result of
// Store.Local, which waits while a starting node sorts its keys.
func (d Databases) Health(local []int) []dbhealth.Record {
	all := make(dbhealth.Builder)
	for _, number := range local {
		record := dbhealth.Record{State: string(d.Store.recentState(number))}
		if record.State == dbhealth.Converting {
			if h := d.Store.localHead(number, nil); h != nil {
				record.ConvertedKeys = h.Keys
				record.Copying = h.Copies
			}
		}
		all[number] = record
	}
	d.Catalogue.describeMissing(all)
	if d.Catalogue.hasRefusedZero.Load() && !d.Store.HasHead(0) && d.Catalogue.MayBeShared() {
		all[0] = dbhealth.Record{State: dbhealth.Ordinary, Unavailable: true}
	}
	for _, number := range d.Recovery.recentSuspects() {
		all.Warn(number, dbhealth.Suspect)
	}
	for _, number := range local {
		if d.Engine.hasFailingWriteBacks(number) {
			all.Warn(number, dbhealth.Stalled)
		}
	}
	return all.Records()
}
