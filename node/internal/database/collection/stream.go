package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
)

// ID identifies an entry of a stream.
type ID struct {
	// Time is in Unix milliseconds, unless the client has chosen it.
	Time, Sequence uint64
}

// MaxID is the highest ID.
var MaxID = ID{math.MaxUint64, math.MaxUint64}

// StreamState is the part of a stream that outlives its entries.
type StreamState struct {
	// LastID is the ID that new entries must exceed, and MaxDeleted the highest that XDEL has removed.
	LastID, MaxDeleted ID
	// Added is the number of entries that have ever been added.
	Added uint64
}

// ParseID parses "time-sequence" or "time", which gets the given sequence number.
func ParseID(text []byte, sequence uint64) (ID, bool) {
	first, second, hasSequence := bytes.Cut(text, []byte("-"))
	ms, err := strconv.ParseUint(string(first), 10, 64)
	if err == nil && hasSequence {
		sequence, err = strconv.ParseUint(string(second), 10, 64)
	}
	return ID{Time: ms, Sequence: sequence}, err == nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(text []byte) error {
	parsed, ok := ParseID(text, 0)
	if !ok {
		return fmt.Errorf("%.50q is not an ID such as 1700000000000-0", text)
	}
	*id = parsed
	return nil
}

// Compare returns -1, 0 or 1 if id is below, equal to or above other.
func (id ID) Compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Time, other.Time), cmp.Compare(id.Sequence, other.Sequence))
}

// Next returns the lowest ID above id, or false if there is none.
func (id ID) Next() (ID, bool) {
	if id.Sequence == math.MaxUint64 {
		return ID{Time: id.Time + 1}, id != MaxID
	}
	return ID{id.Time, id.Sequence + 1}, true
}

// Previous returns the highest ID below id, or false if there is none.
func (id ID) Previous() (ID, bool) {
	if id.Sequence == 0 {
		return ID{id.Time - 1, math.MaxUint64}, id.Time > 0
	}
	return ID{id.Time, id.Sequence - 1}, true
}

// Append appends the ID in the form "1700000000000-0".
func (id ID) Append(out []byte) []byte {
	return strconv.AppendUint(append(strconv.AppendUint(out, id.Time, 10), '-'), id.Sequence, 10)
}

// Name returns the name of the member for the entry with this ID. Names sort like IDs.
func (id ID) Name() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 16), id.Time), id.Sequence)
}

// NewEntry returns the member for an entry of a stream. fields alternates between names and values.
func NewEntry(id ID, fields [][]byte) Member {
	size := 0
	for _, field := range fields {
		size += binary.MaxVarintLen32 + len(field)
	}
	value := make([]byte, 0, size)
	for _, field := range fields {
		value = appendBytes(value, field)
	}
	return Member{Name: id.Name(), Value: value}
}

// ID returns the ID of an entry of a stream.
func (m Member) ID() ID {
	return ID{binary.BigEndian.Uint64(m.Name), binary.BigEndian.Uint64(m.Name[8:])}
}

// Fields returns the alternating names and values of an entry of a stream.
func (m Member) Fields() (fields [][]byte) {
	for r := (reader{data: m.Value}); len(r.data) > 0; {
		fields = append(fields, r.bytes())
	}
	return fields
}
