package version

// writeBack is the lowest logical part of a write-back's timestamp. It is just below the values that store a
// root, and a clock would reach it only after 500 million events with the same wall time.
const writeBack = rooted - 4

// Cause is the reason for a write in a database.
type Cause uint8

const (
	// ByClient is any write that has no other cause.
	ByClient Cause = iota
	// ByExpiry is the tombstone of an expired value. Like all of those, it has an odd logical part.
	ByExpiry
	// ByRename is the tombstone of a renamed key.
	ByRename
)

// WriteBackAt returns the timestamp of a write-back, which copies a write from the head of a
// database to the record of its key. stamp is the position of the write in its database, so a late
// write-back loses against every later write.
func WriteBackAt(stamp int64, cause Cause) Timestamp {
	return Timestamp{Wall: stamp, Logical: writeBack + uint32(cause)}
}

// IsWriteBack reports whether t comes from [WriteBackAt]. Such a record is already committed, so it ignores
// promises, and only its database expires or deletes it.
func (t Timestamp) IsWriteBack() bool { return writeBack <= t.Logical && t.Logical < rooted }

// Cause returns the cause of a write-back, and ByClient for other timestamps.
func (t Timestamp) Cause() Cause {
	if !t.IsWriteBack() {
		return ByClient
	}
	return Cause(t.Logical - writeBack)
}

// IsSameWrite reports whether v and w identify the same write. Two nodes can write back the same write,
// each with its own dot.
func (v Version) IsSameWrite(w Version) bool {
	return v == w || v.IsWriteBack() && v.Timestamp == w.Timestamp
}
