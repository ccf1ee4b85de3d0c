package engine

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"

	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// headType is the content type of a head, and names its format. The value consists of unsigned varints and
// of byte strings that are preceded by their length:
//
//	control as JSON, sequence, stamp, writer
//	count, ids of the lineage
//	count, entries: key, age in stamps, age in commits, writer XOR that of the head, flags, expiry, type, value
//	count, holds:   id, key, due time, expiry, elements
const headType = "application/vnd.snakes.head; format=1"

// omittingHeadType is the content type of a head in which an entry has flagOmitted. In place of its value, that entry
// has the age in stamps of the record with the value, and the size.
const omittingHeadType = "application/vnd.snakes.head; format=2"

// convertingHeadType is the content type of a head in the state Converting. It has the layout of format 1. Release
// 1.13.0 must not read it, because its backups would silently lack the converted keys.
const convertingHeadType = "application/vnd.snakes.head; format=3"

// These are added to the cause of an entry to give its flags.
const (
	flagDeleted = 4
	flagOmitted = 8
)

var errBadHead = fmt.Errorf("%w: the head of a database is invalid", replication.ErrDamaged)

// record returns the record that stores h.
func (h *head) record() replication.Record {
	if h.State == Absent {
		return replication.Record{Deleted: true}
	}
	text, _ := json.Marshal(&h.control) // cannot fail: only strings and numbers
	size := int64(len(text) + (len(h.lineage)+8)*binary.MaxVarintLen64)
	for key, e := range h.entries {
		size += e.storedSize(key)
	}
	b := fields.Append(make([]byte, 0, size+h.holds.size()), text)
	b = fields.AppendNumbers(b, h.sequence, uint64(h.stamp), h.writer, uint64(len(h.lineage)))
	b = fields.AppendNumbers(b, h.lineage...)
	b = fields.AppendNumbers(b, uint64(len(h.entries)))
	contentType := headType
	if h.State == Converting { // its entries omit no value
		contentType = convertingHeadType
	}
	for key, e := range h.entries {
		flags := uint64(e.cause)
		if e.isDeleted {
			flags |= flagDeleted
		}
		if e.omitted.since != 0 {
			flags |= flagOmitted
			contentType = omittingHeadType
		}
		b = fields.Append(b, key)
		b = fields.AppendNumbers(b, uint64(h.stamp-e.stamp), h.sequence-e.sequence, e.writer^h.writer)
		b = fields.AppendNumbers(b, flags, uint64(e.ends))
		b = fields.Append(b, e.contentType)
		if e.omitted.since != 0 {
			b = fields.AppendNumbers(b, uint64(e.stamp-e.omitted.since), uint64(e.omitted.size))
		} else {
			b = fields.Append(b, e.value)
		}
	}
	b = fields.AppendNumbers(b, uint64(len(h.holds)))
	for _, held := range h.holds {
		b = fields.AppendNumbers(b, uint64(held.id))
		b = fields.Append(b, held.key)
		b = fields.AppendNumbers(b, uint64(held.due), uint64(held.ends))
		b = fields.Append(b, held.elements)
	}
	return replication.Record{Value: b, ContentType: contentType}
}

// decodeHead returns the head in a record, whose value it shares. known may be nil, and is returned if it is
// that head. A missing record gives a head in the state Absent.
func decodeHead(r replication.Record, known *head) (*head, error) {
	if r.Deleted || r.ContentType == "" {
		return new(head), nil
	}
	if known != nil && known.id() != 0 && known.id() == idIn(r.Value) {
		return known, nil
	}
	h := new(head)
	d := fields.NewReader(r.Value)
	text := h.readHeader(d)
	h.entries = make(map[string]*entry)
	contentType := ""
	for range d.Count() {
		key := string(d.Bytes())
		e, encodedType := readEntry(d, h)
		if string(encodedType) != contentType { // most entries have the same one
			contentType = string(encodedType)
		}
		e.contentType = contentType
		h.entries[key] = &e
	}
	for range d.Count() {
		h.holds = append(h.holds, readHold(d))
	}
	isComplete := d.IsComplete() && json.Unmarshal(text, &h.control) == nil
	isKnown := r.ContentType == headType || r.ContentType == omittingHeadType || r.ContentType == convertingHeadType
	if !isKnown || !isComplete || h.id() == 0 || h.State == Absent {
		return nil, errBadHead
	}
	return h, nil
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
func (h *head) readHeader(d *fields.Reader) []byte {
	text := d.Bytes()
	h.sequence = d.Number()
	h.stamp = int64(d.Number())
	h.writer = d.Number()
	h.lineage = make([]uint64, d.Count())
	for i := range h.lineage {
		h.lineage[i] = d.Number()
	}
	return text
}

// readEntry returns the content type separately, because most callers need no copy of it.
func readEntry(d *fields.Reader, h *head) (e entry, contentType []byte) {
	e.stamp = h.stamp - int64(d.Number())
	e.sequence = h.sequence - d.Number()
	e.writer = h.writer ^ d.Number()
	flags := d.Number()
	e.isDeleted = flags&flagDeleted != 0
	e.cause = version.Cause(flags % flagDeleted)
	e.ends = int64(d.Number())
	contentType = d.Bytes()
	if flags&flagOmitted == 0 {
		e.value = d.Bytes()
		return e, contentType
	}
	e.omitted = omission{since: e.stamp - int64(d.Number()), size: int64(d.Number())}
	if e.omitted.since == 0 {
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
		var h head
		h.readHeader(d)
		if ids := h.lineage; len(ids) == recentHeads {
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
			value := EncodedValue{key, e.stamp, end - len(e.value), end, e.sequence != h.sequence}
			if len(e.value) > 0 && !yield(value) {
				return
			}
		}
	}
}

// sizeOf returns the encoded size of ids of a lineage.
func sizeOf(ids []uint64) int {
	return len(fields.AppendNumbers(make([]byte, 0, recentHeads*binary.MaxVarintLen64), ids...))
}

func readHold(d *fields.Reader) (held hold) {
	held.id = HoldID(d.Number())
	held.key = string(d.Bytes())
	held.due = int64(d.Number())
	held.ends = int64(d.Number())
	held.elements = d.Bytes()
	return held
}
