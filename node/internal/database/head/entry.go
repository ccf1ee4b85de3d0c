package head

import (
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Entry is a write in a head. It is immutable, except that the lane sets IsStored and Flight.
type Entry struct {
	Stamp    int64
	Sequence uint64 // of the head that added it
	Writer   uint64 // the origin of that head

	// These fields are those of the write-back. Value may be nil if Omitted is set.
	ContentType string
	Value       []byte
	Ends        int64
	Omitted     Omission
	Cause       version.Cause
	IsDeleted   bool

	// These fields are not stored. IsHot is set if the entry has replaced another one, and Growth is the
	// disk space that its write-back adds. IsStored is set once a majority is known to have that write-back.
	IsHot    bool
	IsStored bool
	Growth   int64
	// Flight is the engine's handle of the write-back that is storing the entry, or nil.
	Flight any
}

// Size returns the approximate size of e with its value.
func (e *Entry) Size(key string) int64 { return e.StoredSize(key) + e.Omitted.Size }

// StoredSize returns the approximate number of bytes that e adds to a stored head, or to a write-back.
func (e *Entry) StoredSize(key string) int64 {
	if e.Omitted.Since != 0 {
		return int64(len(key) + EntryOverhead)
	}
	return int64(len(key) + len(e.Value) + EntryOverhead)
}

// Record returns the write-back of e, without a dot.
func (e *Entry) Record(key string) replication.Record {
	return replication.Record{
		Key:         key,
		Version:     version.Version{Timestamp: version.WriteBackAt(e.Stamp, e.Cause)},
		Deleted:     e.IsDeleted,
		ContentType: e.ContentType,
		Value:       e.Value,
		Ends:        e.Ends,
	}
}

// Omission describes the value of an entry that the stored head lacks. It is zero for other entries.
type Omission struct {
	// Since is the stamp of a write-back that a majority has. All later ones up to the entry have the same value.
	Since int64
	Size  int64 // of the value
}

// LacksValue reports whether the value of e must be read from the record of its key.
func (e *Entry) LacksValue() bool { return e.Omitted.Since != 0 && e.Value == nil }

// IsValueIn reports whether a record has the value that e omits.
func (e *Entry) IsValueIn(r replication.Record) bool {
	return !r.Deleted && r.Version.IsWriteBack() && e.Omitted.Since <= r.Version.Wall && r.Version.Wall <= e.Stamp &&
		int64(len(r.Value)) == e.Omitted.Size
}

// IsBelow reports whether the write-back of e loses against a record with the given timestamp.
func (e *Entry) IsBelow(t version.Timestamp) bool {
	return version.WriteBackAt(e.Stamp, e.Cause).Compare(t) < 0
}

// EntryAfter returns the entry of key if it is a later write than the record r, and otherwise nil.
func (h *Head) EntryAfter(key string, r *replication.Record) *Entry {
	if e := h.Entries[key]; e != nil && (!r.Version.IsWriteBack() || r.Version.Wall < e.Stamp) {
		return e
	}
	return nil
}
