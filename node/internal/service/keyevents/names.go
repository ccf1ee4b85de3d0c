package keyevents

import (
	"sync"

	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/replication"
)

// maxDroppedBytes limits each generation of droppedNames.
const maxDroppedBytes = 4 << 20

// droppedNames has the name records that were deleted last. The deletion of their keys arrives with or after
// their own.
type droppedNames struct {
	mu             sync.Mutex // guards the fields below
	recent, before map[string][]byte
	bytes          int // of recent
}

// Prepare is called before this node stores records, while the Notifier is active.
func (n *Notifier) Prepare(records []replication.Record) {
	for i := range records {
		if key := records[i].Key; records[i].Deleted && longname.IsRecordKey(key) {
			if stored, _ := n.cfg.Store.Get(key); len(stored.Value) > 0 { // otherwise there is no name to keep
				n.dropped.add(key, stored.Value)
			}
		}
	}
}

func (d *droppedNames) add(key string, name []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.recent == nil || d.bytes > maxDroppedBytes {
		d.before = d.recent
		d.recent = make(map[string][]byte)
		d.bytes = 0
	}
	d.recent[key] = name
	d.bytes += len(key) + len(name)
}

func (d *droppedNames) get(key string) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	if name, found := d.recent[key]; found {
		return name
	}
	return d.before[key]
}

// nameOf returns the decoded form of a key, or its whole name if it is shortened and that is known.
func (n *Notifier) nameOf(key string) string {
	recordKey, isShortened := longname.RecordKey(key)
	if !isShortened {
		return longname.Name(key, nil)
	}
	if stored, _ := n.cfg.Store.Get(recordKey); len(stored.Value) > 0 { // a converted key has no record
		return longname.Name(key, stored.Value)
	}
	return longname.Name(key, n.dropped.get(recordKey))
}
