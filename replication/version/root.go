package version

// The root of a record is the last plain write that its value derives from. A plain write is its
// own root, and an update inherits the root of the record that it read. This corresponds to the
// base of a carstamp in Gryff (Burke, Cheng and Lloyd, NSDI 2020). A plain write that some replicas
// rejected uses the root of the current record to find out whether it has already taken effect.
//
// The logical part of a timestamp stores how much older the root is than the timestamp:
//
//	bit 31   30       29 ... 1                    0
//	0        rooted   age of the root, in ticks   set in the next timestamp; see Later
//
// An update only learns its root after the replicas have promised its ballot. A ballot therefore
// stands for all rooted timestamps with its wall time: it is the highest of them, and
// [Version.Floor] is the lowest. Ballots have odd wall times and plain writes have even ones, so no
// plain write falls into the range of a ballot.
const (
	rooted = 1 << 30
	// tick is the resolution of roots, in nanoseconds.
	tick = 1 << 10
	// ballotAge marks a ballot. maxAge, about nine minutes, marks a root that is at least that old.
	ballotAge = 1<<29 - 1
	maxAge    = ballotAge - 1
)

// isRooted reports whether t is a ballot or stores the age of its root.
func (t Timestamp) isRooted() bool { return t.Logical&(hasContext|rooted) == rooted }

func (t Timestamp) age() int64 { return int64(t.Logical >> 1 & ballotAge) }

func (t Timestamp) isBallot() bool { return t.isRooted() && t.age() == ballotAge }

func rootedAt(wall, age int64) Timestamp {
	return Timestamp{Wall: wall, Logical: rooted | uint32(age)<<1}
}

// AsRoot returns v as the version of a plain write. The result is above v and in a later tick than
// newest, which is the highest timestamp of any write of the key that had completed when this one
// started.
func (v Version) AsRoot(newest Timestamp) Version {
	wall := (v.Wall + 2) &^ 1
	if first := (newest.Wall/tick + 1) * tick; wall < first {
		// The offset makes it unlikely that concurrent writes get the same timestamp.
		wall = first + int64(v.hashDot()%tick)
	}
	v.Timestamp = rootedAt(wall, 0)
	return v
}

// IsInLaterTick reports whether v is as far above newest as [Version.AsRoot] would have put it.
func (v Version) IsInLaterTick(newest Timestamp) bool { return v.Wall/tick > newest.Wall/tick }

// IsPlainWrite reports whether v comes from [Version.AsRoot]. It is false for the plain writes
// whose version stores a causal context instead.
func (v Version) IsPlainWrite() bool { return v.isRooted() && v.Wall%2 == 0 }

// MayBeUpdate reports whether a record at v may have been written under a ballot. That includes all
// versions with a causal context, which look the same for updates and plain writes.
func (v Version) MayBeUpdate() bool { return v.Logical&(hasContext|rooted) != 0 && !v.IsPlainWrite() }

// AsBallot returns v as a ballot whose record can store its root. The floor of the result is above
// v.
func (v Version) AsBallot() Version {
	v.Timestamp = rootedAt((v.Wall+1)|1, ballotAge)
	return v
}

// Floor returns the lowest version that a promise for ballot v admits. A replica makes the promise
// only if the floor is above its record and its last promise, so at most one ballot with a given
// wall time gets promises from a majority. Unless v comes from [Version.AsBallot], the floor is v
// itself.
func (v Version) Floor() Version {
	if !v.isBallot() {
		return v
	}
	return Version{Timestamp: rootedAt(v.Wall, 0)}
}

// DerivedFrom returns the version of a record that is written under ballot v and has the same root
// as the record at base. base may be zero, or v itself for a record that is its own root. Unless v
// comes from [Version.AsBallot], the result is v.
func (v Version) DerivedFrom(base Version) Version {
	switch {
	case !v.isBallot():
	case base == v:
		v.Timestamp = rootedAt(v.Wall, 0)
	case base.isRooted():
		v.Timestamp = rootedAt(v.Wall, min(v.Wall/tick-base.Wall/tick+base.age(), maxAge))
	default:
		v.Timestamp = rootedAt(v.Wall, maxAge)
	}
	return v
}

// Includes reports whether the record at v already accounts for the plain write w, whose version
// comes from [Version.AsRoot]. That is the case if the root of v is w, or a plain write that was
// concurrent with w or later and therefore overwrites it.
//
// known is false if the root of v is too old to be stored although w is older still. This requires
// clocks that differ by more than nine minutes. A version that stores no root includes only itself.
func (v Version) Includes(w Version) (included, known bool) {
	switch {
	case v.Compare(w) < 0 || !v.isRooted():
		return v == w, true
	case v.Wall/tick-v.age() < w.Wall/tick:
		return false, true
	}
	return v.age() < maxAge, v.age() < maxAge
}
