package version

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// MaxWall is the highest wall time that nodes accept in a version. It is in the year 2116, and
// leaves room for a timestamp above any stored one without overflow.
const MaxWall = 1<<62 - 1

// Timestamp is a reading of a hybrid logical clock. The zero Timestamp is lower than all others.
type Timestamp struct {
	// Wall is the time in nanoseconds since the Unix epoch. It is never negative.
	Wall int64
	// Logical orders timestamps with the same Wall. If one of its two highest bits is set, it also
	// stores a root or a causal context.
	Logical uint32
}

// Compare returns -1, 0 or +1 as t is before, equal to or after u.
func (t Timestamp) Compare(u Timestamp) int {
	return cmp.Or(cmp.Compare(t.Wall, u.Wall), cmp.Compare(t.Logical, u.Logical))
}

// Valid returns an error that wraps [ErrInvalid] if the wall time of t is negative or above
// [MaxWall], and nil otherwise.
func (t Timestamp) Valid() error {
	if t.Wall < 0 || t.Wall > MaxWall {
		return fmt.Errorf("%w: wall time %d is outside the years 1970 to 2116", ErrInvalid, t.Wall)
	}
	return nil
}

// Next returns the lowest timestamp after t. The result is not valid if t is the last timestamp
// with the wall time [MaxWall].
func (t Timestamp) Next() Timestamp {
	if t.Logical == maxLogical {
		return Timestamp{Wall: t.Wall + 1}
	}
	return Timestamp{Wall: t.Wall, Logical: t.Logical + 1}
}

// Later returns the lowest timestamp after t that a [Clock] can issue. It skips the logical values
// that mark a write-back or store a root (see [Version.AsRoot]) or a causal context (see
// [Version.Over]), by advancing the wall time by a nanosecond.
//
// The logical part of the result is even. Each issued timestamp is therefore followed by an unused
// one that is lower than all later writes, and that is reserved for the tombstone of an expired
// value.
func (t Timestamp) Later() Timestamp {
	if t = t.Next(); t.Logical%2 == 1 {
		t = t.Next()
	}
	if t.Logical >= writeBack {
		return Timestamp{Wall: t.Wall + 1}
	}
	return t
}

// Time returns the wall part of t in UTC.
func (t Timestamp) Time() time.Time { return time.Unix(0, t.Wall).UTC() }

const maxLogical = 1<<32 - 1

// Dot identifies one write by the Origin of the process that coordinated it and that process's
// Counter. Origins and counters start at 1, and the zero Dot identifies no write.
type Dot struct {
	Origin  uint64
	Counter uint64
}

// Version is the position of one write in the order that all nodes agree on. The zero Version is
// lower than all others and means "no write".
type Version struct {
	Timestamp
	Dot
}

// Compare returns -1, 0 or +1 as v is before, equal to or after w. It compares the timestamps, then
// the origins, then the counters, and returns 0 only for the same write.
func (v Version) Compare(w Version) int {
	return cmp.Or(
		v.Timestamp.Compare(w.Timestamp),
		cmp.Compare(v.Origin, w.Origin),
		cmp.Compare(v.Counter, w.Counter),
	)
}

// IsZero reports whether v is the zero Version, which means "no write".
func (v Version) IsZero() bool { return v == Version{} }

// String returns the text form of v: the wall time, logical part, origin and counter in lower-case
// hexadecimal without leading zeros, separated by dots. The text is at most 60 bytes long, contains
// only the characters [0-9a-f.], and is the same on every node. [Parse] reads it.
func (v Version) String() string {
	b, _ := v.AppendText(make([]byte, 0, 60)) // the error is always nil
	return string(b)
}

// AppendText appends the text form of v to b. It implements encoding.TextAppender and never returns
// an error.
func (v Version) AppendText(b []byte) ([]byte, error) {
	b = strconv.AppendInt(b, v.Wall, 16)
	for _, part := range [...]uint64{uint64(v.Logical), v.Origin, v.Counter} {
		b = append(b, '.')
		b = strconv.AppendUint(b, part, 16)
	}
	return b, nil
}

// ErrInvalid is wrapped by the errors of [Parse], [Decode] and [Timestamp.Valid].
var ErrInvalid = errors.New("invalid version")

// Parse parses the text form of a version. It accepts only the canonical form that [Version.String]
// returns, so equal versions always have equal texts.
func Parse(s string) (Version, error) {
	parts := strings.Split(s, ".")
	if len(parts) != 4 {
		return Version{}, fmt.Errorf("%w: %.80q", ErrInvalid, s)
	}
	var fields [4]uint64
	for i, bits := range [...]int{63, 32, 64, 64} {
		field, err := strconv.ParseUint(parts[i], 16, bits)
		if err != nil {
			return Version{}, fmt.Errorf("%w: %.80q", ErrInvalid, s)
		}
		fields[i] = field
	}
	v := Version{
		Timestamp: Timestamp{Wall: int64(fields[0]), Logical: uint32(fields[1])},
		Dot:       Dot{Origin: fields[2], Counter: fields[3]},
	}
	if v.String() != s {
		return Version{}, fmt.Errorf("%w: %.80q", ErrInvalid, s)
	}
	return v, nil
}

// Size is the length of a version's binary form, in bytes.
const Size = 8 + 4 + 8 + 8

// AppendBinary appends the binary form of v, which is [Size] bytes long, to b. Binary forms sort by
// bytes.Compare as versions do by [Version.Compare]. It implements encoding.BinaryAppender and
// never returns an error.
func (v Version) AppendBinary(b []byte) ([]byte, error) {
	b = binary.BigEndian.AppendUint64(b, uint64(v.Wall))
	b = binary.BigEndian.AppendUint32(b, v.Logical)
	b = binary.BigEndian.AppendUint64(b, v.Origin)
	return binary.BigEndian.AppendUint64(b, v.Counter), nil
}

// Decode decodes the binary form of a version from the first [Size] bytes of b.
func Decode(b []byte) (Version, error) {
	if len(b) < Size {
		return Version{}, fmt.Errorf("%w: got %d bytes, need %d", ErrInvalid, len(b), Size)
	}
	v := Version{
		Timestamp: Timestamp{Wall: int64(binary.BigEndian.Uint64(b)), Logical: binary.BigEndian.Uint32(b[8:])},
		Dot:       Dot{Origin: binary.BigEndian.Uint64(b[12:]), Counter: binary.BigEndian.Uint64(b[20:])},
	}
	if v.Wall < 0 {
		return Version{}, fmt.Errorf("%w: wall time before 1970", ErrInvalid)
	}
	return v, nil
}
