package head

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"

	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Type is the content type of a head, and names its format. The value consists of unsigned varints and
// of byte strings that are preceded by their length:
//
//	control as JSON, sequence, stamp, writer
//	count, ids of the lineage
//	count, entries: key, age in stamps, age in commits, writer XOR that of the head, flags, expiry, type, value
//	count, holds:   id, key, due time, expiry, elements
const Type = "application/vnd.snakes.head; format=1"

// OmittingType is the content type of a head in which an entry has flagOmitted. In place of its value, that entry
// has the age in stamps of the record with the value, and the size.
const OmittingType = "application/vnd.snakes.head; format=2"

// ConvertingType is the content type of a head in the state Converting. It has the layout of format 1. Release
// 1.13.0 must not read it, because its backups would silently lack the converted keys.
const ConvertingType = "application/vnd.snakes.head; format=3"

// These are added to the cause of an entry to give its flags.
const (
	flagDeleted = 4
	flagOmitted = 8
)

// ErrInvalid is returned by Decode for an invalid record. It wraps replication.ErrDamaged.
var ErrInvalid = fmt.Errorf("%w: the head of a database is invalid", replication.ErrDamaged)

// Record returns the record that stores h.
func (h *Head) Record() replication.Record {
	if h.State == Absent {
		return replication.Record{Deleted: true}
	}
	text, _ := json.Marshal(&h.Control) // cannot fail: only strings and numbers
	size := int64(len(text) + (len(h.Lineage)+8)*binary.MaxVarintLen64)
	for key, e := range h.Entries {
		size += e.StoredSize(key)
	}
	b := fields.Append(make([]byte, 0, size+h.Holds.Size()), text)
	b = fields.AppendNumbers(b, h.Sequence, uint64(h.Stamp), h.Writer, uint64(len(h.Lineage)))
	b = fields.AppendNumbers(b, h.Lineage...)
	b = fields.AppendNumbers(b, uint64(len(h.Entries)))
	contentType := Type
	if h.State == Converting { // its entries omit no value
		contentType = ConvertingType
	}
	for key, e := range h.Entries {
		flags := uint64(e.Cause)
		if e.IsDeleted {
			flags |= flagDeleted
		}
		if e.Omitted.Since != 0 {
			flags |= flagOmitted
			contentType = OmittingType
		}
		b = fields.Append(b, key)
		b = fields.AppendNumbers(b, uint64(h.Stamp-e.Stamp), h.Sequence-e.Sequence, e.Writer^h.Writer)
		b = fields.AppendNumbers(b, flags, uint64(e.Ends))
		b = fields.Append(b, e.ContentType)
		if e.Omitted.Since != 0 {
			b = fields.AppendNumbers(b, uint64(e.Stamp-e.Omitted.Since), uint64(e.Omitted.Size))
		} else {
			b = fields.Append(b, e.Value)
		}
	}
	b = fields.AppendNumbers(b, uint64(len(h.Holds)))
	for _, held := range h.Holds {
		b = fields.AppendNumbers(b, uint64(held.ID))
		b = fields.Append(b, held.Key)
		b = fields.AppendNumbers(b, uint64(held.Due), uint64(held.Ends))
		b = fields.Append(b, held.Elements)
	}
	return replication.Record{Value: b, ContentType: contentType}
}

// Decode returns the head in a record, whose value it shares. known may be nil, and is returned if it is
// that head. A missing record gives a head in the state Absent.
func Decode(r replication.Record, known *Head) (*Head, error) {
	if r.Deleted || r.ContentType == "" {
		return new(Head), nil
	}
	if known != nil && known.ID() != 0 && known.ID() == idIn(r.Value) {
		return known, nil
	}
	h := new(Head)
	d := fields.NewReader(r.Value)
	text := h.readHeader(d)
	h.Entries = make(map[string]*Entry)
	contentType := ""
	for range d.Count() {
		key := string(d.Bytes())
		e, encodedType := readEntry(d, h)
		if string(encodedType) != contentType { // most entries have the same one
			contentType = string(encodedType)
		}
		e.ContentType = contentType
		h.Entries[key] = &e
	}
	for range d.Count() {
		h.Holds = append(h.Holds, readHold(d))
	}
	isComplete := d.IsComplete() && json.Unmarshal(text, &h.Control) == nil
	isKnown := r.ContentType == Type || r.ContentType == OmittingType || r.ContentType == ConvertingType
	if !isKnown || !isComplete || h.ID() == 0 || h.State == Absent {
		return nil, ErrInvalid
	}
	return h, nil
}

// ControlOf decodes only the Control of the head in a record. It is zero if the record is missing or invalid.
func ControlOf(r replication.Record) (c Control) {
	if json.Unmarshal(fields.NewReader(r.Value).Bytes(), &c) != nil {
		return Control{}
	}
	return c
}

// idIn returns the id of an encoded head without decoding it, or 0 if it has none.
func idIn(encoded []byte) uint64 {
	d := fields.NewReader(encoded)
	d.Bytes()
	for range 3 { // sequence, stamp and writer
		d.Number()
	}
	if d.Count() == 0 {
		return 0
	}
	return d.Number()
}

// readHeader reads the fields before the entries, and returns the control without decoding it.
func (h *Head) readHeader(d *fields.Reader) []byte {
	text := d.Bytes()
	h.Sequence = d.Number()
	h.Stamp = int64(d.Number())
	h.Writer = d.Number()
	h.Lineage = make([]uint64, d.Count())
	for i := range h.Lineage {
		h.Lineage[i] = d.Number()
	}
	return text
}

// readEntry returns the content type separately, because most callers need no copy of it.
func readEntry(d *fields.Reader, h *Head) (e Entry, contentType []byte) {
	e.Stamp = h.Stamp - int64(d.Number())
	e.Sequence = h.Sequence - d.Number()
	e.Writer = h.Writer ^ d.Number()
	flags := d.Number()
	e.IsDeleted = flags&flagDeleted != 0
	e.Cause = version.Cause(flags % flagDeleted)
	e.Ends = int64(d.Number())
	contentType = d.Bytes()
	if flags&flagOmitted == 0 {
		e.Value = d.Bytes()
		return e, contentType
	}
	e.Omitted = Omission{Since: e.Stamp - int64(d.Number()), Size: int64(d.Number())}
	if e.Omitted.Since == 0 {
		d.Fail()
	}
	return e, contentType
}

// EncodedValue is the value of an entry within an encoded head.
type EncodedValue struct {
	Key   []byte
	Stamp int64 // the wall time of its write-back
	// Start and End are its position. IsRepeated is set if the previous head has it too.
	Start, End int
	IsRepeated bool
}

// ValuesIn yields the values in the record of a head, in order, without decoding the rest. It stops at invalid input.
// It first yields, without a key, the parts of the lineage that the head shares with the next and the previous one.
func ValuesIn(encoded []byte) iter.Seq[EncodedValue] {
	return func(yield func(EncodedValue) bool) {
		d := fields.NewReader(encoded)
		var h Head
		h.readHeader(d)
		if ids := h.Lineage; len(ids) == recentHeads {
			end := len(encoded) - len(d.Rest())
			kept := EncodedValue{nil, int64(ids[0]), end - sizeOf(ids), end - sizeOf(ids[recentHeads-1:]), false}
			inherited := EncodedValue{nil, int64(ids[1]), end - sizeOf(ids[1:]), end, true}
			if kept.Start < 0 || !yield(kept) || !yield(inherited) {
				return
			}
		}
		for range d.Count() {
			key := d.Bytes()
			e, _ := readEntry(d, &h)
			end := len(encoded) - len(d.Rest())
			value := EncodedValue{key, e.Stamp, end - len(e.Value), end, e.Sequence != h.Sequence}
			if len(e.Value) > 0 && !yield(value) {
				return
			}
		}
	}
}

// sizeOf returns the encoded size of ids of a lineage.
func sizeOf(ids []uint64) int {
	return len(fields.AppendNumbers(make([]byte, 0, recentHeads*binary.MaxVarintLen64), ids...))
}

func readHold(d *fields.Reader) (held Hold) {
	held.ID = HoldID(d.Number())
	held.Key = string(d.Bytes())
	held.Due = int64(d.Number())
	held.Ends = int64(d.Number())
	held.Elements = d.Bytes()
	return held
}
