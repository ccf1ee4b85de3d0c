package replica

import (
	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/seen"
)

// StrayGuard protects the keys that only write-backs may change. A stray is any other record of such a key. It comes
// from a node that does not know of that rule yet, and would win if it is the newer record.
type StrayGuard interface {
	// Reject reports whether this node must not store a record. The guard must then replace the record on the node that
	// has it, because pulls from that node fail until then. Reject is never called with a write-back.
	Reject(key string, m kv.Meta) bool
	// Ignore reports whether a confirmation must treat a replica's record as missing.
	Ignore(key string, m kv.Meta) bool
	// IsOvertaken reports whether a value that this node has just stored is a stray that its writer may not know of.
	IsOvertaken(key string, m kv.Meta) bool
}

// SetStrayGuard sets the guard. It must be called before the first write.
func (r *Replica) SetStrayGuard(g StrayGuard) { r.strays = g }

// IsStray is StrayGuard.Ignore for any record.
func (r *Replica) IsStray(key string, m kv.Meta) bool {
	return r.strays != nil && !m.Version.IsWriteBack() && !m.Version.IsZero() && r.strays.Ignore(key, m)
}

// findStrays returns the indexes of the records that the guard rejects.
func (r *Replica) findStrays(records []kv.Record) (indexes []int) {
	for i := 0; r.strays != nil && i < len(records); i++ {
		if !records[i].Version.IsWriteBack() && r.strays.Reject(records[i].Key, records[i].Meta()) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// applyExcept is applyKeeping for all records except the strays at the given indexes, which fail with kv.ErrStray.
func (r *Replica) applyExcept(records []kv.Record, strays []int, source *seen.Set, apply applyFunc) []kv.Outcome {
	outcomes := make([]kv.Outcome, len(records))
	for _, i := range strays {
		outcomes[i].Err = kv.ErrStray
	}
	var indexes []int
	var others []kv.Record
	for i := range records {
		if outcomes[i].Err == nil {
			indexes = append(indexes, i)
			others = append(others, records[i])
		}
	}
	if len(others) > 0 {
		for i, outcome := range r.applyKeeping(others, source, apply) {
			outcomes[indexes[i]] = outcome
		}
	}
	return outcomes
}

// keepOvertaken also keeps the strays that the guard could not reject as conflicting values, because a majority may
// acknowledge them. That happens if the rule arrives while a record waits for the disk, or on an unsynced node.
func (r *Replica) keepOvertaken(records []kv.Record, outcomes []kv.Outcome) {
	for i := range records {
		record := &records[i]
		isPlainValue := !record.Deleted && !record.Version.IsWriteBack()
		if outcomes[i].Err == nil && isPlainValue && r.strays.IsOvertaken(record.Key, record.Meta()) {
			value := kv.ConflictValue{Record: *record, Node: r.WriterName(record.Version.Origin)}
			outcomes[i].Err = r.keepConflicts([]kv.ConflictValue{value})
		}
	}
}
