package atomicdb

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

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

// flagDeleted is added to the cause of an entry to give its flags.
const flagDeleted = 4

var errBadHead = fmt.Errorf("%w: the head of an atomic database is invalid", replication.ErrDamaged)

func appendField[T string | []byte](b []byte, field T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// record returns the record that stores h.
func (h *head) record() replication.Record {
	if h.State == Ordinary {
		return replication.Record{Deleted: true}
	}
	text, _ := json.Marshal(&h.control) // cannot fail: only strings and numbers
	size := int64(len(text) + (len(h.lineage)+8)*binary.MaxVarintLen64)
	for key, e := range h.entries {
		size += e.size(key)
	}
	b := appendField(make([]byte, 0, size+h.holds.size()), text)
	b = appendNumbers(b, h.sequence, uint64(h.stamp), h.writer, uint64(len(h.lineage)))
	b = appendNumbers(b, h.lineage...)
	b = appendNumbers(b, uint64(len(h.entries)))
	for key, e := range h.entries {
		flags := uint64(e.cause)
		if e.isDeleted {
			flags |= flagDeleted
		}
		b = appendField(b, key)
		b = appendNumbers(b, uint64(h.stamp-e.stamp), h.sequence-e.sequence, e.writer^h.writer, flags, uint64(e.ends))
		b = appendField(b, e.contentType)
		b = appendField(b, e.value)
	}
	b = appendNumbers(b, uint64(len(h.holds)))
	for _, held := range h.holds {
		b = appendNumbers(b, uint64(held.id))
		b = appendField(b, held.key)
		b = appendNumbers(b, uint64(held.due), uint64(held.ends))
		b = appendField(b, held.elements)
	}
	return replication.Record{Value: b, ContentType: headType}
}

// decoder reads the fields of a head. After an error it returns zeros.
type decoder struct {
	rest      []byte
	hasFailed bool
}

func (d *decoder) number() uint64 {
	value, n := binary.Uvarint(d.rest)
	if n <= 0 {
		*d = decoder{hasFailed: true}
		return 0
	}
	d.rest = d.rest[n:]
	return value
}

// count reads the number of the following items, each of which takes at least a byte.
func (d *decoder) count() int {
	n := d.number()
	if n > uint64(len(d.rest)) {
		*d = decoder{hasFailed: true}
		return 0
	}
	return int(n)
}

func (d *decoder) field() []byte {
	n := d.count()
	field := d.rest[:n:n]
	d.rest = d.rest[n:]
	return field
}

// decodeHead returns the head in a record, whose value it shares. known may be nil, and is returned if it is
// that head. A missing record gives the head of an ordinary database.
func decodeHead(r replication.Record, known *head) (*head, error) {
	h := new(head)
	if r.Deleted || r.ContentType == "" {
		return h, nil
	}
	d := decoder{rest: r.Value}
	text := d.field()
	h.sequence = d.number()
	h.stamp = int64(d.number())
	h.writer = d.number()
	h.lineage = make([]uint64, d.count())
	for i := range h.lineage {
		h.lineage[i] = d.number()
	}
	if known != nil && h.id() != 0 && h.id() == known.id() {
		return known, nil
	}
	h.entries = make(map[string]*entry)
	for range d.count() {
		key := string(d.field())
		h.entries[key] = d.entry(h)
	}
	for range d.count() {
		h.holds = append(h.holds, d.hold())
	}
	isComplete := !d.hasFailed && len(d.rest) == 0 && json.Unmarshal(text, &h.control) == nil
	if r.ContentType != headType || !isComplete || h.id() == 0 || h.State == Ordinary {
		return nil, errBadHead
	}
	return h, nil
}

func (d *decoder) entry(h *head) *entry {
	e := new(entry)
	e.stamp = h.stamp - int64(d.number())
	e.sequence = h.sequence - d.number()
	e.writer = h.writer ^ d.number()
	flags := d.number()
	e.isDeleted = flags&flagDeleted != 0
	e.cause = version.Cause(flags % flagDeleted)
	e.ends = int64(d.number())
	e.contentType = string(d.field())
	e.value = d.field()
	return e
}

func (d *decoder) hold() (held hold) {
	held.id = HoldID(d.number())
	held.key = string(d.field())
	held.due = int64(d.number())
	held.ends = int64(d.number())
	held.elements = d.field()
	return held
}
