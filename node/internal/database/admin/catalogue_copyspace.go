package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/textfile"
	"github.com/protocol7/snakes/replication"
)

// copyMargin is the fraction of its size that a copy must leave free, for the journal and the writes of other clients.
const copyMargin = 10

// copySize is what the copy into database 0 adds to each member.
type copySize struct{ diskBytes, files, indexBytes int64 }

// checkCopyFits returns an error unless each member has the space for the copy. This node must have all keys.
func (c *Catalogue) checkCopyFits(ctx context.Context) error {
	size := c.measureCopy()
	ctx, cancel := context.WithTimeout(ctx, replication.RequestTimeout)
	defer cancel()
	var shortages []string
	for _, id := range c.cfg.Replica.Members.View().LevelRosters()[0] {
		view, err := c.cfg.ViewOf(ctx, id)
		if err != nil {
			name := c.memberNames(func(m replication.Member) bool { return m.ID == id })
			return errkind.Errorf(errkind.ErrDatabaseState,
				"The copy was not started, because %s did not report its free space. Check snakes status, and retry.",
				name)
		}
		shortages = append(shortages, size.findShortages(view)...)
	}
	if shortages == nil {
		return nil
	}
	return errkind.Errorf(errkind.ErrDatabaseState, "The copy was not started, because it does not fit: %s. "+
		"Add that much, or delete keys without a number, and retry.", strings.Join(shortages, "; "))
}

// measureCopy returns the size of the copy according to this node's index.
func (c *Catalogue) measureCopy() (size copySize) {
	add := func(key string, meta replication.Meta) {
		existing, err := c.cfg.Replica.Store.Lookup(key)
		if err != nil { // otherwise the copy reuses the entry
			size.indexBytes += index.EntryBytes(key, meta)
		}
		if err != nil || existing.Deleted {
			size.diskBytes += disk.FileBytes(key, meta.Size)
			size.files++
		}
	}
	for key := range c.unnumberedKeys {
		meta, _ := c.cfg.Replica.Store.Lookup(key) // zero without a readable record
		name := nameOfCopy(key)
		copied := longname.KeyOf(name)
		add(copied, meta)
		if recordKey, isShortened := longname.RecordKey(copied); isShortened {
			add(recordKey, replication.Meta{Size: int64(len(name))})
		}
	}
	return size
}

// findShortages describes each resource of which the node with the given view has too little.
func (size copySize) findShortages(view client.Members) (shortages []string) {
	check := func(resource string, need int64, free, total uint64, format func(int64) string) {
		need += need / copyMargin
		if total > 0 && need > int64(free) { // a total of 0 is unknown or unlimited
			shortages = append(shortages, fmt.Sprintf("%s lacks %s %s (the copy needs %s)",
				view.Self, format(need-int64(free)), resource, format(need)))
		}
	}
	formatBytes := func(bytes int64) string { return textfile.FormatSizeLike(bytes, "MiB") }
	formatCount := func(count int64) string { return fmt.Sprint(count) }
	d, x := view.Disk, view.Index
	check("of disk space", size.diskBytes, d.Free, d.Size, formatBytes)
	check("inodes", size.files, d.FreeInodes, d.Inodes, formatCount)
	check("of memory for keys", size.indexBytes, x.Limit-min(x.Limit, x.Used), x.Limit, formatBytes)
	return shortages
}
