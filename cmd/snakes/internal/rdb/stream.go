package rdb

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"strconv"
)

const (
	// idBytes is the size of an entry's ID in binary form.
	idBytes = 16

	// The flags of an entry.
	isDeleted     = 1
	hasSameFields = 2
)

func formatID(milliseconds, sequence uint64) string {
	return fmt.Sprintf("%d-%d", milliseconds, sequence)
}

func (r *Reader) readStream(encoding uint64) {
	for range r.counted() {
		r.readStreamNode()
	}
	r.readLength() // the number of entries
	r.LastID = formatID(r.readLength(), r.readLength())
	r.MaxDeletedID = ""
	r.EntriesAdded = ""
	if encoding >= stream2 {
		r.skipLengths(2) // the first ID
		r.MaxDeletedID = formatID(r.readLength(), r.readLength())
		r.EntriesAdded = strconv.FormatUint(r.readLength(), 10)
	}
	for range r.counted() {
		r.readConsumerGroup(encoding)
	}
	if encoding >= stream4 {
		r.skipProducers()
	}
}

// readStreamNode reads a listpack of entries. Their IDs are relative to that of the node, and they
// can share the node's field names.
func (r *Reader) readStreamNode() {
	base := []byte(r.readString())
	if len(base) != idBytes {
		r.failCorrupt("invalid stream ID")
		return
	}
	p := r.readListpack()
	p.next() // the number of live entries
	p.next() // the number of deleted entries
	fields := p.appendItems(nil, p.nextInteger())
	p.next() // a terminator
	for p.hasMore() {
		flags := p.nextInteger()
		milliseconds := binary.BigEndian.Uint64(base) + p.nextInteger()
		sequence := binary.BigEndian.Uint64(base[8:]) + p.nextInteger()
		entry := []string{formatID(milliseconds, sequence)}
		if flags&hasSameFields != 0 {
			for _, field := range fields {
				entry = append(entry, field, p.next())
			}
		} else {
			entry = p.appendItems(entry, 2*p.nextInteger())
		}
		p.next() // the number of items in the entry
		if flags&isDeleted == 0 {
			r.emit(entry...)
		}
	}
}

func (p *packed) appendItems(items []string, count uint64) []string {
	for ; count > 0 && p.file.err == nil; count-- {
		items = append(items, p.next())
	}
	return items
}

// readConsumerGroup emits the members of one group, in the form of the JSON of a stream:
//
//	"group", group, last delivered ID, entries read or -1
//	"consumer", group, consumer, seen time, active time
//	"pending", group, consumer, ID, delivery time, deliveries
func (r *Reader) readConsumerGroup(encoding uint64) {
	group := r.readString()
	lastID := formatID(r.readLength(), r.readLength())
	read := "-1"
	if encoding >= stream2 {
		read = formatSigned(r.readLength(), 64)
	}
	r.emit("group", group, lastID, read)
	type delivery struct{ time, count uint64 }
	pending := make(map[[2]uint64]delivery)
	for range r.counted() {
		id := r.readID()
		pending[id] = delivery{r.readFixed(8), r.readLength()}
	}
	for range r.counted() {
		consumer := r.readString()
		seen := formatSigned(r.readFixed(8), 64)
		active := seen
		if encoding >= stream3 {
			active = formatSigned(r.readFixed(8), 64)
		}
		r.emit("consumer", group, consumer, seen, active)
		for range r.counted() {
			id := r.readID()
			d, found := pending[id]
			if !found {
				r.failCorrupt("a consumer has an entry that is not pending in its group")
			}
			delete(pending, id)
			r.emit("pending", group, consumer, formatID(id[0], id[1]),
				formatSigned(d.time, 64), formatSigned(d.count, 64))
		}
	}
	r.Omitted.ReleasedEntries += len(pending)
	if encoding >= stream5 {
		for range r.counted() { // those entries again
			r.readID()
		}
	}
}

// readID reads the time and the sequence number of an entry, which are big-endian.
func (r *Reader) readID() [2]uint64 {
	return [2]uint64{bits.ReverseBytes64(r.readFixed(8)), bits.ReverseBytes64(r.readFixed(8))}
}

// skipProducers skips the short-lived state with which Redis detects a repeated XADD.
func (r *Reader) skipProducers() {
	r.skipLengths(2) // settings
	for range r.counted() {
		r.readString()
		for range r.counted() {
			r.readString()
			r.skipLengths(2)
		}
	}
	r.skipLengths(2) // statistics
}
