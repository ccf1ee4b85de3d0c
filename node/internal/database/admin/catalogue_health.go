package admin

import (
	"github.com/protocol7/snakes/node/internal/database/dbhealth"
)

// Health returns this node's view of the databases that exist, are suspect or are listed. local is the result of
// Store.Local, which waits while a starting node sorts its keys.
func (c *Catalogue) Health(local []int) []dbhealth.Record {
	all := make(dbhealth.Builder)
	for _, number := range local {
		record := dbhealth.Record{State: string(c.store.RecentState(number))}
		if record.State == dbhealth.Converting {
			if h := c.store.LocalHead(number, nil); h != nil {
				record.ConvertedKeys = h.Keys
				record.Copying = h.Copies
			}
		}
		all[number] = record
	}
	c.describeMissing(all)
	if c.hasRefusedZero.Load() && !c.store.HasHead(0) && c.MayBeShared() {
		all[0] = dbhealth.Record{State: dbhealth.Ordinary, Unavailable: true}
	}
	for _, number := range c.recovery.recentSuspects() {
		all.Warn(number, dbhealth.Suspect)
	}
	for _, number := range local {
		if c.engine.HasFailingWriteBacks(number) {
			all.Warn(number, dbhealth.Stalled)
		}
	}
	return all.Records()
}
