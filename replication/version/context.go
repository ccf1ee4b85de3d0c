package version

import (
	"encoding/binary"
	"hash/crc32"
)

// The logical part of a timestamp only orders events with the same wall time, so a clock rarely
// needs its high bits. If bit 31 is set, the logical part instead stores a causal context, as in
// Dynamo and Riak. The context identifies the previous version, which the coordinator had when the
// write started. It also marks an early write, which may be acknowledged before a majority has it.
// A version stores either a causal context or a root (see root.go), never both.
//
//	bit 31       30     29     28 ... 1                      0
//	has context  early  retry  hash of the previous version  set in the next timestamp; see Later
const (
	hasContext = 1 << 31
	early      = 1 << 30
	retry      = 1 << 29
	hashMask   = retry - 2
)

// Early reports whether t belongs to a write that may have been acknowledged before a majority had
// it.
func (t Timestamp) Early() bool { return t.Logical >= hasContext|early }

// Over returns v with a causal context, which replaces its logical part. before is the version that
// the coordinator had when the write started, and may be zero. isEarly marks v as an early write.
//
// If v is early, and before comes from the same process and has a context, v inherits that context
// instead. [Version.Succeeds] already shows that v follows before.
//
// The timestamp of v must come from a [Clock], and the caller must pass the resulting timestamp to
// [Clock.Observe].
func (v Version) Over(before Version, isEarly bool) Version {
	hash := before.hashDot()
	if isEarly && before.Origin == v.Origin && before.Logical >= hasContext {
		hash = before.Logical & hashMask
	}
	v.Logical = hasContext | hash
	if isEarly {
		v.Logical |= early
	}
	return v
}

// Again returns v marked as a retry. v must have a causal context. A retry can have a higher
// version than writes of the same process that started later.
func (v Version) Again() Version {
	v.Logical |= retry
	return v
}

// Follows reports whether the coordinator of v is known to have had w when it wrote v. v must be
// higher than w. Without a causal context, this is only known if v is the tombstone directly after
// w.
func (v Version) Follows(w Version) bool {
	return v.Logical >= hasContext && v.Logical&hashMask == w.hashDot() || v.Timestamp == w.Timestamp.Next()
}

// Succeeds reports whether v and w come from the same process, and that process started to write w
// before v. v must be higher than w.
func (v Version) Succeeds(w Version) bool {
	return v.Origin == w.Origin && (v.Logical < hasContext || v.Logical&retry == 0)
}

// hashDot returns a 28-bit hash of the dot. It is stored in versions, so it must be the same in all
// releases. Two dots collide with a probability of about 1 in 250 million.
func (v Version) hashDot() uint32 {
	var dot [16]byte
	binary.BigEndian.PutUint64(dot[:], v.Origin)
	binary.BigEndian.PutUint64(dot[8:], v.Counter)
	return crc32.ChecksumIEEE(dot[:]) & hashMask
}
